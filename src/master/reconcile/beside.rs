//! The limits of a plan on a host where other software runs the cluster.

use super::plan::changes_membership;
use super::{Action, Desired, Observed};
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Plan};
use quorate_etcd as etcd;
use quorate_etcd::DataDirectory;
use quorate_etcd::marker::MarkerState;
use quorate_model::manifest::migration::UNFINISHED;
use quorate_model::protocol::{Progress, Stage};

/// Returns whether the manifest asks for a migration, or one was or may have been left half done.
pub(super) fn is_migrating(desired: &Desired, observed: &Observed) -> bool {
    desired.manifest().migration.is_some() || observed.migration.as_ref().map_or(true, Progress::is_midway)
}

/// Takes out of `plan` what would disturb that software, and says why.
pub(super) fn restrict(mut plan: Plan<Action>, desired: &Desired, observed: &Observed) -> Plan<Action> {
    let (is_asked, is_new) = (desired.manifest().migration.is_some(), observed.etcd.held == MarkerState::Nothing);
    // The VIP is migrated before etcd, so a master with a member of quorate's owns it.
    let progress = observed.migration.clone().unwrap_or(Progress { owns_vip: !is_new, ..Progress::default() });
    let is_done = progress.done == Some(Stage::LAST);
    if !is_migrating(desired, observed) {
        // That cluster's keepalived may hold the VIP here, and the daemon would take it off.
        let has_other_data = is_new && observed.etcd.data == DataDirectory::HasWal && observed.etcd.view.is_none();
        let is_etcd = observed.stranger.as_ref().is_some_and(|stranger| stranger.is_etcd);
        if (has_other_data || is_etcd) && observed.vrrp.unit != quorate_system::systemd::UnitState::Active {
            withhold(&mut plan, Code::HostInUse.refused(NO_VIP, "another cluster may use this host", "see 'etcd'"));
        }
        if let Some(stranger) = &observed.stranger {
            withhold(&mut plan, Code::EtcdPortTaken.refused("etcd is not started", &stranger.what, stranger.remedy()));
        }
        return plan;
    }
    let until = match (is_asked, is_done) {
        (true, true) => "'quorate migrate --all --finish --key KEY' on the workstation",
        (true, false) => "'quorate migrate --all' on the workstation, or 'quorate migrate' on every master",
        (false, _) if observed.migration.is_err() => {
            "a readable file; if the migration has ended, run 'cd /var/lib/quorate-migration && mv progress.json progress.old'"
        }
        (false, _) => "a generation that has 'spec.migration' again, then 'quorate migrate'",
    };
    if !progress.owns_vip {
        withhold(&mut plan, Code::VipNotMigrated.waiting(NO_VIP, "the VIP is not migrated yet", until));
    }
    // Old members may have other names and ports, so the usual rules would misjudge them.
    let disturbs = |action: &Action| matches!(action, Action::Etcd(action) if changes_membership(action) || matches!(action, etcd::Action::Care(_)));
    let why = observed.migration.as_ref().map_or_else(String::clone, ToString::to_string);
    if is_new || plan.steps.iter().any(|step| disturbs(&step.action)) {
        withhold(&mut plan, Code::MigrationUnfinished.waiting(UNFINISHED, why, until));
    } else {
        plan.blocked.retain(|blocked| !etcd::change::MEMBER_LIST.contains(&blocked.code));
        plan.block(Code::MigrationUnfinished.waiting(UNFINISHED, why, until));
    }
    plan
}

const NO_VIP: &str = "the VRRP daemon is not started";

fn withhold(plan: &mut Plan<Action>, cause: Blocked) {
    plan.steps.retain(|step| step.action.part() != cause.part);
    plan.blocked.retain(|blocked| blocked.part != cause.part);
    plan.block(cause);
}

#[cfg(test)]
mod tests {
    use super::super::apply::converge;
    use super::super::host::Host as _;
    use super::super::sim::{self, SimHost};
    use super::*;
    use quorate_base::plan::Part;

    #[tokio::test(start_paused = true)]
    async fn unreadable_progress_holds_back_a_new_master_and_leaves_a_member_its_vip() {
        let desired = sim::desired(&[]);
        let planned = async |host: &mut SimHost| {
            let observed = Observed { migration: Err("cannot read it".into()), ..host.observe(&desired).await };
            let plan = super::super::plan::plan(&desired, &observed);
            assert!(plan.blocked.iter().any(|it| it.what == UNFINISHED && it.unblock.contains("mv progress.json")));
            [Part::Vrrp, Part::Etcd].map(|part| plan.steps.iter().any(|step| step.action.part() == part))
        };
        let mut host = SimHost::new();
        assert_eq!(planned(&mut host).await, [false, false]);
        converge(&mut host, &desired, tokio::time::Instant::now(), &mut |_| {}).await;
        host.boots();
        assert_eq!(planned(&mut host).await, [true, true]);
    }
}
