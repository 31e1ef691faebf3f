//! `quorate report`: the debug bundle, one tar archive that only its maker can read.

use anyhow::{Context, Result};
use jiff::Timestamp;
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{out, sanitize, sayln, warnln};
use quorate_master::runtime;
use quorate_master::support_bundle::{Entry, gather, journal, units};
use quorate_workstation::bail_as;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Arguments of `quorate report`.
#[derive(Debug, clap::Args)]
pub struct ReportArgs {
    /// Output file, or '-' for standard output [default: named after this host and the time]
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    output: Option<PathBuf>,
    /// Collect from the system below this directory, without units, journal and plan
    #[arg(long, value_name = "DIRECTORY", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    targets: super::forward::Targets,
}

/// Planning asks the other masters; a bundle is made when they do not answer.
const PATIENCE: Duration = Duration::from_secs(30);

/// Collects, writes, and says what is inside.
///
/// # Errors
/// When the archive cannot be written. What cannot be collected is said in the archive.
pub fn run(args: &ReportArgs) -> Result<Exit> {
    if let Some(masters) = args.targets.masters()? {
        let exit = super::forward::report(&masters, args.output.as_deref());
        let (unwell, fine): (Vec<_>, Vec<_>) = args.targets.health()?.into_iter().partition(|it| it.fault.is_some());
        if !fine.is_empty() {
            sayln!("{} workers are fine; 'quorate report --on NAME' saves the bundle of one", fine.len());
        }
        unwell
            .iter()
            .filter(|it| it.report.is_err())
            .flat_map(|it| &it.fault)
            .for_each(|fault| warnln!("quorate: {fault}"));
        let hosts: Vec<_> = unwell.iter().filter(|it| it.report.is_ok()).map(|it| it.host.clone()).collect();
        let is_whole = super::forward::report(&hosts, None) == Exit::Fine && hosts.len() == unwell.len();
        return Ok(if is_whole { exit } else { Exit::Unexpected });
    }
    let now = now();
    let mut entries = vec![Entry::new("version.txt", format!("quorate {}\n", env!("CARGO_PKG_VERSION")).as_bytes())];
    let paths = Paths::below(&args.root);
    entries.extend(gather::files(&paths, &args.root));
    if args.root == Path::new("/") {
        entries.extend(journal::journals());
        // It can take long, and a person at a terminal should know why.
        if std::io::stderr().is_terminal() {
            warnln!("collecting unit states and the plan; this takes up to {} s", PATIENCE.as_secs());
        }
        entries.extend(runtime::start()?.block_on(async { [units::units().await, plan(&paths).await] }));
    }
    let output = args.output.clone().unwrap_or_else(|| name(now));
    let piped = output == Path::new("-");
    if piped && std::io::stdout().is_terminal() {
        bail_as!(Usage, "standard output is a terminal; add '> FILE', or name the file with --output");
    }
    match piped {
        true => out::raw(&pack(Vec::new(), &entries, now)?),
        false => write(&output, &entries, now).with_context(|| format!("cannot write '{}'", output.display()))?,
    }
    // Beside an archive on standard output there is no room for words.
    let tell = |line: String| if piped { warnln!("{line}") } else { sayln!("{line}") };
    for entry in &entries {
        tell(format!("  {:>8}  {}", entry.content().len(), entry.name()));
    }
    tell(format!(
        "{}: keys and passwords are left out; still, read it before you send it",
        if piped { "standard output".into() } else { sanitize::path(&output) }
    ));
    Ok(Exit::Fine)
}

async fn plan(paths: &Paths) -> Entry {
    match tokio::time::timeout(PATIENCE, quorate_master::reconcile::dry_run::as_json(paths)).await {
        Ok(Ok(plan)) => Entry::new("plan.json", format!("{plan:#}\n").as_bytes()),
        Ok(Err(error)) => Entry::missing("plan.json", &format!("{error:#}")),
        Err(_) => Entry::missing("plan.json", &format!("no plan within {} s", PATIENCE.as_secs())),
    }
}

/// Returns `quorate-report-m1-20261122T200000Z.tar` in the directory one stands in.
fn name(now: Timestamp) -> PathBuf {
    let host = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
    file_name(host.as_deref().unwrap_or("host"), now)
}

pub(super) fn file_name(host: &str, now: Timestamp) -> PathBuf {
    let time = format!("{now:.0}").replace(['-', ':'], "");
    format!("quorate-report-{host}-{time}.tar").into()
}

fn write(output: &Path, entries: &[Entry], now: Timestamp) -> Result<()> {
    Ok(pack(super::create_private(output)?, entries, now)?.sync_all()?)
}

fn pack<W: Write>(out: W, entries: &[Entry], now: Timestamp) -> Result<W> {
    let mut archive = tar::Builder::new(out);
    for entry in entries {
        let mut header = tar::Header::new_ustar();
        header.set_size(u64::try_from(entry.content().len())?);
        header.set_mode(0o600);
        header.set_mtime(u64::try_from(now.as_second()).unwrap_or_default());
        archive.append_data(&mut header, Path::new("quorate-report").join(entry.name()), entry.content().as_bytes())?;
    }
    Ok(archive.into_inner()?)
}
