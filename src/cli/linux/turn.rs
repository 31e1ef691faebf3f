//! `quorate turn`: who is away on purpose, whether this master may go now, and taking away a turn that its master does
//! not give back.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{out, sayln};
use quorate_master::downtime::TurnAccount;
use quorate_master::lock_service::{self, with_exit_code};
use quorate_master::reconcile::observe;
use quorate_master::runtime;
use quorate_master::status::document;
use quorate_model::quorum::membership::Safety;
use quorate_model::reboot_lock::LockState;
use quorate_system::systemd::bus::Bus;

/// Arguments of `quorate turn`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub struct TurnArgs {
    #[command(subcommand)]
    act: Option<Act>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    root: super::Root,
    #[command(flatten)]
    on: super::on::On,
}

const EXIT_CODES: &str = "Exit codes: 0 this master may go now (or holds the reboot lock), 75 not now, 3 never, \
                          1 or 75 when etcd cannot be asked.";

/// The acts of this verb.
#[derive(Debug, clap::Subcommand)]
enum Act {
    /// Release the reboot lock of a master that does not come back; every master logs this
    Release {
        /// The master that holds the lock
        name: NodeName,
        /// Confirm that the master is lost, or will not go down
        #[arg(long, required = true)]
        yes: bool,
    },
    /// Take the reboot lock and hand over the VIP and etcd leadership at shutdown (quorate-handover.service)
    HandOver,
    /// Give the VIP away as soon as logind announces a delayed shutdown; until then, start a run when the cluster
    /// changes (quorate-shutdown-watch.service)
    AwaitShutdown,
    /// Update the shutdown inhibitor (reload of quorate-handover.service)
    HoldBack,
    /// Answer one FleetLock request on standard input (quorate-fleetlock.socket)
    #[command(name = "fleetlock")]
    FleetLock,
}

/// Runs the verb.
///
/// # Errors
/// This host is no master, or etcd does not answer.
pub fn run(args: &TurnArgs) -> Result<Exit> {
    if let Some(exit) = args.on.forward(super::on::no_input)? {
        return Ok(exit);
    }
    let paths = args.root.paths();
    runtime::start()?.block_on(async {
        match &args.act {
            None => show(&paths, args.json).await,
            Some(Act::Release { name, .. }) => release(&paths, name).await,
            Some(Act::HandOver) => lock_service::hand_over(&paths).await,
            Some(Act::AwaitShutdown) => lock_service::await_shutdown(&paths).await,
            Some(Act::HoldBack) => lock_service::bring_in_step(&paths).await,
            Some(Act::FleetLock) => lock_service::serve(&paths).await,
        }
    })
}

/// Returns how a ruling ends the process.
pub(super) fn exit_of(ruling: &Safety) -> Exit {
    match ruling {
        Safety::Safe => Exit::Fine,
        Safety::NotNow { .. } => Exit::Waiting,
        Safety::Never { .. } => Exit::Refused,
    }
}

/// Returns a ruling in words.
pub(super) fn in_words(ruling: &Safety) -> String {
    match ruling {
        Safety::Safe => "this master may go now".into(),
        Safety::NotNow { why, until } => format!("not now: {why}\n  until  {until}"),
        Safety::Never { why, instead } => format!("never: {why}\n  do     {instead}"),
    }
}

/// Returns whether systemd takes this host down; one that cannot be asked may be doing so.
pub(super) async fn is_stopping() -> bool {
    let Ok(bus) = Bus::connect().await else { return true };
    bus.is_stopping().await.unwrap_or(true)
}

/// Returns what the verb shows, also for who answers with it elsewhere.
///
/// # Errors
/// This host is no master, or etcd does not answer.
pub(super) async fn account(paths: &Paths) -> Result<TurnAccount> {
    let absence = observe::absence(paths).await.map_err(with_exit_code)?;
    let status = document::read(&paths.status()).ok();
    absence.account(status.as_ref(), is_stopping().await).await.map_err(with_exit_code)
}

async fn show(paths: &Paths, json: bool) -> Result<Exit> {
    let account = account(paths).await?;
    if json {
        out::json(&account);
    } else {
        tell(&account);
        match async { anyhow::Ok(Bus::connect().await?.shutdown_blocks().await?) }.await {
            Ok(blocks) => blocks.iter().for_each(|why| sayln!("a shutdown of {} is held back: {why}", account.host)),
            Err(error) => sayln!("{}", chain(&*error)),
        }
    }
    Ok(exit_of(&account.may_go))
}

fn tell(account: &TurnAccount) {
    match &account.held {
        LockState::Free => sayln!("no master holds the reboot lock"),
        LockState::By(turn) => sayln!("{turn}"),
        LockState::Unreadable { why } => sayln!("this version of quorate cannot read the reboot lock in etcd: {why}"),
    }
    if let Some(maintenance) = &account.maintenance {
        sayln!("{maintenance}");
    }
    if let Some(awaits) = &account.awaits {
        sayln!("{} releases it after: {awaits}", account.host);
    }
    sayln!("{}: {}", account.host, in_words(&account.may_go));
}

async fn release(paths: &Paths, name: &NodeName) -> Result<Exit> {
    let absence = observe::absence(paths).await.map_err(with_exit_code)?;
    let turn = absence.release(name, is_stopping().await).await.map_err(with_exit_code)?;
    sayln!("released the reboot lock of {} ({})", turn.holder, turn.purpose);
    Ok(Exit::Fine)
}
