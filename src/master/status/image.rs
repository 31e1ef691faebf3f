//! The roll of an image, as the last run on this host saw it.

use quorate_base::ident::Generation;
use quorate_base::version::ImageVersion;
use quorate_model::reboot_lock::rollout::delivery::Delivery;
use quorate_model::reboot_lock::rollout::rolled::Rolled;
use quorate_model::reboot_lock::rollout::slot::Slot;
use quorate_model::reboot_lock::rollout::{Next, Told, Whereabouts};
use serde::{Deserialize, Serialize};

/// The state of the roll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageStatus {
    /// The generation that asks for it.
    pub generation: Generation,
    /// The version that it asks for.
    pub wanted: ImageVersion,
    /// The image that this host runs, and the one that it could start.
    pub here: Told,
    /// The next step.
    pub next: Next,
    /// Every master with its image, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub masters: Vec<Whereabouts>,
    /// The account of the version's way into the other slot of this host, where the manifest names a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery: Option<Delivery>,
    /// The last roll that the cluster remembers, of this version or another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Rolled>,
}

impl ImageStatus {
    /// Returns where each master is and who goes next, in one line; none before the first look at the others, and once
    /// all are there.
    pub fn story(&self) -> Option<String> {
        let wanted = &self.wanted;
        let tell = |master: &Whereabouts| {
            let Some(Told { runs, slot }) = &master.told else { return format!("{} tells no image", master.name) };
            let runs = runs.as_ref();
            let shown = runs.map_or_else(|| "one without a version".into(), ToString::to_string);
            let has = match slot {
                _ if runs == Some(wanted) => String::new(),
                Slot::Ready => format!(", has {wanted}"),
                Slot::Absent => format!(", has no {wanted} yet"),
                Slot::Failed => format!(", gave {wanted} up"),
                Slot::Unknown { .. } => ", and its other slot is unknown".into(),
            };
            format!("{} runs {shown}{has}{}", master.name, if master.next { " and goes next" } else { "" })
        };
        let told: Vec<String> = self.masters.iter().map(tell).collect();
        (!told.is_empty() && self.next != Next::Done).then(|| told.join("; "))
    }

    /// In one line.
    pub fn in_words(&self) -> String {
        let wanted = &self.wanted;
        match &self.next {
            Next::Done => format!("every master runs image {wanted}"),
            Next::Go => format!("this master restarts for image {wanted}"),
            Next::Brings { source, trouble: None, .. } => {
                let far = self.delivery.as_ref().filter(|delivery| delivery.errand.version == *wanted);
                let far = far.map_or_else(String::new, |delivery| format!(": {}", delivery.stage));
                format!("this master fetches image {wanted} from '{source}'{far}")
            }
            Next::Brings { trouble: Some(trouble), again, .. } => {
                let again = again
                    .map_or_else(|| "the next attempt is under way".into(), |at| format!("next attempt at {at:.0}"));
                format!("cannot fetch or install image {wanted}: {}; {}; {again}", trouble.what, trouble.remedy)
            }
            Next::Waits { why, until } => format!("image {wanted} waits for {until} ({why})"),
            Next::Failed { why } => format!("image {wanted} failed here: {why}"),
            Next::Stopped { why, instead } => format!("the update to image {wanted} has stopped: {why}; {instead}"),
        }
    }
}
