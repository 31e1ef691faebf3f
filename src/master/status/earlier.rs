//! Compatibility with the releases up to 5cdbffd5, which have no codes. The sentences here are theirs and never change.

use super::Warning;
use quorate_base::code::Code;
use quorate_base::plan::{Blocked, Part};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const CONFLICT: &str = "address conflict";

/// Reads blocked items, and derives the missing codes on which a decision depends.
pub(crate) fn blocked<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Blocked>, D::Error> {
    let mut items = Vec::<Blocked>::deserialize(deserializer)?;
    for item in items.iter_mut().filter(|item| item.code == Code::Unknown) {
        item.code = match (item.what.as_str(), item.unblock.as_str()) {
            ("the members of etcd are not those of the manifest", _) => Code::MembersDiffer,
            ("the migration is not finished", _) => Code::MigrationUnfinished,
            ("etcd stays stopped", _) => Code::EtcdInMaintenance,
            (_, "'quorate maintenance end' on this host") => Code::InMaintenance,
            (_, "the end of that trial") => Code::NetworkTrial,
            (_, "a state document that can be read") if item.part == Part::Vrrp => Code::VrrpStateUnknown,
            _ if item.why.starts_with(CONFLICT) => Code::AddressConflict,
            _ => Code::Unknown,
        };
    }
    Ok(items)
}

/// Those releases refuse a status whose warnings have an unknown field, so the codes are a list of their own.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Warnings {
    warnings: Vec<Warning>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warning_codes: Vec<Code>,
}

pub(super) fn write_warnings<S: Serializer>(warnings: &[Warning], serializer: S) -> Result<S::Ok, S::Error> {
    let warning_codes = warnings.iter().map(|warning| warning.code).collect();
    Warnings { warnings: warnings.to_vec(), warning_codes }.serialize(serializer)
}

pub(super) fn read_warnings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Warning>, D::Error> {
    let Warnings { mut warnings, warning_codes } = Warnings::deserialize(deserializer)?;
    for (at, warning) in warnings.iter_mut().enumerate() {
        let by_text = || warning.what.starts_with(CONFLICT).then_some(Code::AddressConflict);
        warning.code = warning_codes.get(at).copied().or_else(by_text).unwrap_or_default();
    }
    Ok(warnings)
}
