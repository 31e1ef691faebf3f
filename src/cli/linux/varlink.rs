//! `quorate varlink`: status, plan and turn for other programs, over Varlink (quorate-varlink.socket).
//!
//! Each document is the one that the verb prints with `--json`. All users of this host may ask for the status, which
//! lies readable in /run as well. Plan, turn and asking etcd's members take this master's key, so they are for root:
//! the kernel says who is at the other end.

use super::turn;
use anyhow::{Context, Result};
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use quorate_base::exit::Exit;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_master::reconcile::{dry_run, live_status};
use quorate_master::runtime;
use serde::Serialize;
use serde_json::{Value, json};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use zlink::tokio::unix::Stream;
use zlink::{ReadyListener, Server, introspect, service};

/// Arguments of `quorate varlink`.
#[derive(Debug, clap::Args)]
pub struct VarlinkArgs {
    #[command(flatten)]
    root: super::Root,
}

/// Answers the calls of one client, which systemd passes as standard input, until it goes.
///
/// # Errors
/// Standard input is no connection.
pub fn run(args: &VarlinkArgs) -> Result<Exit> {
    let socket = std::io::stdin().as_fd().try_clone_to_owned().context("cannot use standard input")?;
    let client = getsockopt(&socket, PeerCredentials).context("standard input is not a socket").context(Exit::Usage)?;
    runtime::start()?.block_on(async {
        let stream = Stream::try_from(UnixStream::from(socket)).context("standard input is not a socket")?;
        let host = Host { paths: args.root.paths(), is_root: client.uid() == 0 };
        // A client that goes away or sends rubbish is no failure of this host.
        if let Err(error) = Server::new(ReadyListener::new(stream), host).run().await {
            tracing::info!("a Varlink connection ended: {}", chain(&error));
        }
        Ok(Exit::Fine)
    })
}

/// This host, as one client may see it.
struct Host {
    paths: Paths,
    is_root: bool,
}

/// A document as `--json` prints it.
#[derive(Debug, Serialize, introspect::Type)]
struct Document {
    document: Value,
}

/// The reasons why there is no status.
#[derive(Debug, Serialize, introspect::ReplyError)]
#[serde(tag = "error", content = "parameters")]
#[zlink(interface = "io.quorate.Status")]
enum NoStatus {
    /// Nothing is known here.
    #[serde(rename = "io.quorate.Status.Unknown")]
    Unknown { why: String },
}

/// The reasons why there is no plan.
#[derive(Debug, Serialize, introspect::ReplyError)]
#[serde(tag = "error", content = "parameters")]
#[zlink(interface = "io.quorate.Plan")]
enum NoPlan {
    /// Only root may ask.
    #[serde(rename = "io.quorate.Plan.RootOnly")]
    RootOnly,
    /// Nothing is known here.
    #[serde(rename = "io.quorate.Plan.Unknown")]
    Unknown { why: String },
}

/// The reasons why nothing is known of the turn.
#[derive(Debug, Serialize, introspect::ReplyError)]
#[serde(tag = "error", content = "parameters")]
#[zlink(interface = "io.quorate.Turn")]
enum NoTurn {
    /// Only root may ask.
    #[serde(rename = "io.quorate.Turn.RootOnly")]
    RootOnly,
    /// Nothing is known here.
    #[serde(rename = "io.quorate.Turn.Unknown")]
    Unknown { why: String },
}

#[service(
    vendor = "quorate",
    product = "quorate",
    version = env!("CARGO_PKG_VERSION"),
    url = env!("CARGO_PKG_REPOSITORY")
)]
impl Host {
    /// Returns what 'quorate status --json' prints; its form is that of 'quorate schema status'.
    #[zlink(interface = "io.quorate.Status")]
    async fn get_status(&self) -> Result<Document, NoStatus> {
        let status = live_status::as_json(&self.paths, live_status::Reader::of(self.is_root)).await;
        document(status).map_err(|why| NoStatus::Unknown { why })
    }

    /// Returns what 'quorate plan --json' prints; its form is that of 'quorate schema plan'.
    #[zlink(interface = "io.quorate.Plan")]
    async fn get_plan(&self) -> Result<Document, NoPlan> {
        if !self.is_root {
            return Err(NoPlan::RootOnly);
        }
        document(dry_run::as_json(&self.paths).await).map_err(|why| NoPlan::Unknown { why })
    }

    /// Returns what 'quorate turn --json' prints: who is away on purpose, and whether this master may go.
    #[zlink(interface = "io.quorate.Turn")]
    async fn get_turn(&self) -> Result<Document, NoTurn> {
        if !self.is_root {
            return Err(NoTurn::RootOnly);
        }
        document(turn::account(&self.paths).await).map_err(|why| NoTurn::Unknown { why })
    }
}

fn document(answer: Result<impl Serialize>) -> Result<Document, String> {
    answer.map(|answer| Document { document: json!(answer) }).map_err(|error| chain(&*error))
}
