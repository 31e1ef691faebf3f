//! `quorate-vrrpd`: the daemon that holds the VIP. Parses its arguments, sets up the log, runs, and says how it ended.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

use clap::{CommandFactory, FromArgMatches};
use quorate_base::journal::chain;
use quorate_base::message::Message;
use quorate_base::warning;
use quorate_base::{out, say, sayln, warnln};
use quorate_vrrp::arguments::Arguments;
use quorate_vrrp::config::{Config, ConfigError};
use quorate_vrrp::driver::{self, DriverError};
use quorate_vrrp::fence::{self, Ground};
use quorate_vrrp::firewall::{Firewall, keeper};
use quorate_vrrp::release::{self, release};
use quorate_vrrp::{guard, lease, recording};
use std::error::Error;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::process::ExitCode;

/// The exit code of an invalid configuration, as `quorate` has it for an invalid manifest.
const INVALID: u8 = 6;

fn main() -> ExitCode {
    let command = Arguments::command().version(quorate_base::release::with_commit(option_env!("QUORATE_COMMIT")));
    let arguments = Arguments::from_arg_matches(&command.get_matches()).unwrap_or_else(|error| error.exit());
    quorate_base::journal::start();
    if let Some(path) = arguments.check {
        return printed(check(&path));
    }
    if let Some(path) = arguments.fence {
        return match driver::read_config(&path) {
            Ok((config, _)) => {
                let exists = |link: &str| nix::net::if_::if_nametoindex(link).is_ok();
                let mut tables = fence::tables(&Ground::of(&config), exists).to_vec();
                tables.extend(config.firewall.iter().map(Firewall::table));
                say!("{}", fence::text(&tables));
                printed(ExitCode::SUCCESS)
            }
            Err(error) => failed(&error, INVALID),
        };
    }
    if let Some(path) = arguments.release {
        return release_all(&path);
    }
    if let Some(path) = arguments.unfence {
        return unfence(&path);
    }
    if let Some(path) = arguments.guard {
        return match guard::wait_for_the_end() {
            Ok(()) => release_all(&path),
            Err(error) => failed(&error, 1),
        };
    }
    if let Some(path) = arguments.replay {
        return replay(&path);
    }
    if let (Some(pid), Some(config), Some(state)) = (arguments.reload, &arguments.config, &arguments.state) {
        return quorate_vrrp::reload::request(pid, config, state)
            .map_or_else(|error| failed(&error, 1), |()| ExitCode::SUCCESS);
    }
    match (arguments.config, arguments.state) {
        (Some(config), Some(state)) => driver::run(&config, &state, arguments.record.as_deref())
            .map_or_else(|error| failed(&error, 1), |()| ExitCode::SUCCESS),
        _ => ExitCode::from(2),
    }
}

/// Returns how the process ends that was asked to print: not well when its output was lost.
fn printed(code: ExitCode) -> ExitCode {
    match out::trouble() {
        Some(error) => {
            warnln!("cannot write to standard output: {error}");
            ExitCode::FAILURE
        }
        None => code,
    }
}

/// Says what a configuration means, or everything that is wrong with it: for people, so without the log.
fn check(path: &Path) -> ExitCode {
    match driver::read_config(path) {
        Ok((config, digest)) => {
            say!("{config}");
            sayln!("configuration {digest} is valid");
            return ExitCode::SUCCESS;
        }
        Err(DriverError::Config { path, source: ConfigError::Problems(problems) }) => {
            warnln!("'{path}' cannot be run:");
            problems.iter().for_each(|problem| warnln!("  {problem}"));
        }
        Err(error) => warnln!("{}", chain(&error)),
    }
    ExitCode::from(INVALID)
}

/// Decides again what a daemon recorded.
fn replay(path: &Path) -> ExitCode {
    let opened = match File::open(path) {
        Ok(file) => file,
        Err(error) => {
            warnln!("cannot read '{}': {error}", path.display());
            return ExitCode::FAILURE;
        }
    };
    match recording::replay(BufReader::new(opened)) {
        Ok(replayed) => {
            sayln!("{replayed}");
            printed(ExitCode::SUCCESS)
        }
        Err(error) => {
            warnln!("'{}', {}", path.display(), chain(&error));
            ExitCode::FAILURE
        }
    }
}

/// Takes off what a dead daemon left and resigns in its name; the log comes last, since the successor waits for
/// neither.
fn release_all(path: &Path) -> ExitCode {
    let (config, problem) = match driver::read_config(path) {
        Ok((config, _)) => (config, None),
        // Without a configuration the addresses still have to go.
        Err(error) => (Config::default(), Some(error)),
    };
    let (released, result) = release(&config);
    for address in &released.removed {
        warning!(
            VrrpCleanup,
            message_id = Message::AddressReleased.id(),
            "the daemon died holding {address}; it is taken off"
        );
    }
    if released.reset > 0 {
        warning!(VrrpCleanup, "{} connections to its addresses are reset", released.reset);
    }
    if released.resigned > 0 {
        warning!(VrrpCleanup, "resigned for {} virtual routers", released.resigned);
    }
    if let Some(error) = problem.filter(|_| !released.removed.is_empty()) {
        warning!(VrrpCleanup, "released without resigning: {}", chain(&error));
    }
    result.map_or_else(|error| failed(&error, 1), |()| ExitCode::SUCCESS)
}

/// Takes the fence away, unless a virtual address stands on a link that this daemon did not put there: without the
/// fence this host would answer for it beside the Active.
fn unfence(path: &Path) -> ExitCode {
    if let Err(error) = keeper::remove() {
        warning!(VrrpWarning, "the firewall stays: {}", chain(&error));
    }
    let stays = driver::read_config(path).ok().and_then(|(config, _)| release::foreign(&config));
    if let Some(found) = stays {
        warning!(
            VipConfiguredElsewhere,
            "{found} was configured here by something else: the fence stays, so that this host does not answer for it"
        );
        return ExitCode::SUCCESS;
    }
    lease::remove().map_or_else(|error| failed(&error, 1), |()| ExitCode::SUCCESS)
}

fn failed(error: &dyn Error, code: u8) -> ExitCode {
    tracing::error!("{}", chain(error));
    ExitCode::from(code)
}
