//! `quorate etcd disarm`: ends the CORRUPT alarm, at which all of etcd refuses everything.

use super::{answer, not_now};
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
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
    let member = match judge(&look, &alarms, &args.member, args.yes) {
        Ok(member) => member,
        Err(why) => return Ok(not_now(&why, json)),
    };
    inspector.own.disarm_corrupt(member).await.context(Exit::Failed)?;
    let line =
        format!("the alarm of {} is cleared; on that master, run: systemctl start quorate-reconcile", args.member);
    Ok(answer(json, || json!({ "done": true, "member": format!("{member:x}") }), &line))
}

/// Returns the id of the member whose alarm may be ended, or why it may not.
fn judge(look: &Look, alarms: &[String], name: &str, put_aside: bool) -> Result<u64, String> {
    let found = look.members.iter().find(|found| found.listed.name == name);
    let found = found.ok_or_else(|| format!("no member is called '{name}'; 'quorate etcd members' lists them"))?;
    let id = found.listed.id;
    alarm::may_be_disarmed(name, id, alarms, found.status.is_some(), put_aside).map(|()| id)
}
