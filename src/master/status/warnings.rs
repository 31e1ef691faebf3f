//! The warnings in the status document, which has their codes in a list of its own.

use super::Warning;
use quorate_base::code::Code;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Warnings {
    warnings: Vec<Warning>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warning_codes: Vec<Code>,
}

pub(super) fn serialize<S: Serializer>(warnings: &[Warning], serializer: S) -> Result<S::Ok, S::Error> {
    let warning_codes = warnings.iter().map(|warning| warning.code).collect();
    Warnings { warnings: warnings.to_vec(), warning_codes }.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Warning>, D::Error> {
    let Warnings { mut warnings, warning_codes } = Warnings::deserialize(deserializer)?;
    warnings.iter_mut().zip(warning_codes).for_each(|(warning, code)| warning.code = code);
    Ok(warnings)
}
