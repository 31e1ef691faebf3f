//! `quorate etcd disarm`: ends the CORRUPT alarm, at which all of etcd refuses everything.

use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::{out, sayln};
use quorate_etcd::cluster::alarm;
use quorate_etcd::survey::inspect::{Inspector, Look};
use serde_json::json;

/// Arguments of `quorate etcd disarm`.
#[derive(Debug, clap::Args)]
pub struct DisarmArgs {
    /// The member that the alarm names
    member: String,
    /// Confirm that the member's data is archived; see 'quorate help recovery'
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(inspector: &Inspector, args: &DisarmArgs, json: bool) -> Result<Exit> {
    let look = super::look(inspector).await?;
    let alarms = inspector.own.status().await.context(Exit::Failed)?.alarms;
    match judge(&look, &alarms, &args.member, args.yes) {
        Ok(member) => {
            inspector.own.disarm_corrupt(member).await.context(Exit::Failed)?;
            if json {
                out::json(&json!({ "done": true, "member": format!("{member:x}") }));
            } else {
                sayln!(
                    "the alarm of {} is cleared; on that master, run: systemctl start quorate-reconcile",
                    args.member
                );
            }
            Ok(Exit::Fine)
        }
        Err(why) => {
            if json {
                out::json(&json!({ "done": false, "why": why }));
            } else {
                sayln!("not now: {why}");
            }
            Ok(Exit::Waiting)
        }
    }
}

/// Returns the id of the member whose alarm may be ended, or why it may not.
fn judge(look: &Look, alarms: &[String], name: &str, put_aside: bool) -> Result<u64, String> {
    let found = look.members.iter().find(|found| found.listed.name == name);
    let found = found.ok_or_else(|| format!("no member is called '{name}'; 'quorate etcd members' lists them"))?;
    let id = found.listed.id;
    alarm::may_be_disarmed(name, id, alarms, found.status.is_some(), put_aside).map(|()| id)
}
