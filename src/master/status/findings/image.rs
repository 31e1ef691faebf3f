//! The findings on the age of an image and on its roll.

use super::{Finding, Verdict};
use crate::status::Status;
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::Part;
use quorate_model::reboot_lock::rollout::Next;

const OLD_AFTER_DAYS: i64 = 90;

pub(super) fn age(status: &Status, now: Timestamp) -> Option<Finding> {
    let built = status.image_built_at?;
    let days = now.duration_since(built).as_hours() / 24;
    (days > OLD_AFTER_DAYS).then(|| Finding {
        code: Code::ImageOld,
        verdict: Verdict::Fine,
        part: Some(Part::Image),
        what: format!("this master's image is {days} days old"),
        why: format!("it lacks the security fixes published since {}", built.strftime("%F")),
        remedy: "build a higher version with 'make image', and apply the 'spec.image' that it prints".into(),
    })
}

pub(super) fn roll(status: &Status) -> Option<Finding> {
    let image = status.image.as_ref()?;
    let wanted = &image.wanted;
    let (code, verdict, what, why, remedy) = match &image.next {
        Next::Done => return None,
        Next::Go => (
            Code::ImageRebooting,
            Verdict::Fine,
            format!("this master restarts for image {wanted}"),
            "it holds the reboot lock".to_owned(),
            "it is back within minutes, or falls back to the previous image".to_owned(),
        ),
        Next::Brings { trouble: None, .. } => (
            Code::ImageDownloading,
            Verdict::Fine,
            format!("image {wanted} is being downloaded"),
            image.in_words(),
            "this master reboots once the image is installed and it gets the reboot lock".to_owned(),
        ),
        Next::Brings { trouble: Some(trouble), .. } => (
            Code::ImageDownloadFailed,
            Verdict::Degraded,
            format!("this master cannot fetch or install image {wanted}"),
            trouble.what.clone(),
            format!("{}; 'systemctl start quorate-image' tries again at once", trouble.remedy),
        ),
        Next::Waits { why, until } => (
            Code::ImageWaiting,
            Verdict::Fine,
            format!("image {wanted} waits"),
            why.clone(),
            format!("the update waits for {until}"),
        ),
        Next::Failed { why } => (
            Code::ImageFailed,
            Verdict::Degraded,
            format!("image {wanted} failed on this master"),
            why.clone(),
            "the next run records the failure and stops the update on all masters".to_owned(),
        ),
        Next::Stopped { why, instead } => (
            Code::ImageUpdateStopped,
            Verdict::Degraded,
            format!("the update to image {wanted} has stopped"),
            why.clone(),
            instead.clone(),
        ),
    };
    Some(Finding { code, verdict, part: Some(Part::Image), what, why, remedy })
}
