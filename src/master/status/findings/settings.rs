//! The finding on `spec.host`.

use super::{Finding, Verdict};
use crate::host::State;
use crate::status::Status;
use quorate_base::code::Code;
use quorate_base::plan::Part;

pub(super) fn settings(status: &Status) -> Option<Finding> {
    let report = status.host_settings.as_ref()?;
    let (code, verdict, what, remedy) = match report.state {
        State::Applied => return None,
        State::Pending => (
            Code::NetworkChangePending,
            Verdict::Converging,
            "a network change is pending",
            "its trial, on one master at a time",
        ),
        State::Reverted => (
            Code::NetworkChangeReverted,
            Verdict::Degraded,
            "the network change was reverted",
            "correct spec.host.network or the switch, then run 'quorate next' and 'quorate apply --key KEY': each generation is tried once",
        ),
        State::Failed => (
            Code::HostSettingsFailed,
            Verdict::Degraded,
            "spec.host is not applied",
            "correct the manifest, or install and enable the systemd service that is named; quorate retries by itself",
        ),
    };
    Some(Finding {
        code,
        verdict,
        part: Some(Part::Network),
        what: what.into(),
        why: report.why.clone(),
        remedy: remedy.into(),
    })
}
