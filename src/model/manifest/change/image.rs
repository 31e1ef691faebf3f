//! The effects of a change of the image that the masters run.

use super::Effects;
use crate::manifest::Manifest;
use crate::manifest::image::{Image, Window};
use quorate_base::plan::Part;

const ROLL: &str = "the masters reboot one at a time, etcd's leader and the VIP's holder last; the first failure stops the update \
     ('quorate plan' shows its progress)";

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let Some(image) = &after.image else {
        if before.image.is_some() {
            let then = "no further master reboots for an image; a reboot under way finishes";
            effects.add(Part::Image, "each master keeps the image that it runs".into(), then, None);
        }
        return;
    };
    if let Some(before) = before.image.as_ref().filter(|before| before.version == image.version) {
        if before.source != image.source {
            let what = format!("image {} comes {}", image.version, carrier(image));
            effects.add(Part::Image, what, "a master that has it in its other slot already keeps it", None);
        }
        if before.canary != image.canary || before.window != image.window {
            let what = format!("masters reboot for image {} {}", image.version, way(image));
            effects.add(Part::Image, what, "each master applies it at its next run", None);
        }
        return;
    }
    let back = before.image.as_ref().is_some_and(|before| image.version < before.version);
    effects.add(
        Part::Image,
        format!("the masters run image {}, {}", image.version, way(image)),
        &format!("it comes {}; then {ROLL}", carrier(image)),
        back.then_some(
            "a boot loader starts the highest version: a master that runs a higher one keeps it, and status reports \
             that",
        ),
    );
}

/// Returns how the version gets into the other slot of each master, in words.
fn carrier(image: &Image) -> String {
    match &image.source {
        Some(source) => {
            format!("from '{}' into the other slot of each master, if it matches the signed checksums", source.place)
        }
        None => "into the other slot of each master by other means ('systemd-sysupdate update')".into(),
    }
}

/// Returns the first master and the hours, in words.
fn way(image: &Image) -> String {
    let first = image.canary.as_ref().map_or_else(|| "a Backup first".into(), |canary| format!("{canary} first"));
    match &image.window {
        None => format!("{first}, at any time"),
        Some(Window { days, from, length }) => {
            let days: Vec<String> = days.iter().map(|day| format!("{day:?}")).collect();
            let days = if days.is_empty() { "every day".into() } else { format!("on {}", days.join(", ")) };
            let minutes = length.as_secs() / 60;
            format!("{first}, {days} from {:02}:{:02} UTC for {minutes} minutes", from / 60, from % 60)
        }
    }
}
