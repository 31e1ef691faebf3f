//! The finding on the roll of an image.

use super::{Finding, Verdict};
use crate::code::Code;
use crate::plan::Part;
use crate::status::Status;
use crate::turn::roll::Next;

pub(super) fn roll(status: &Status) -> Option<Finding> {
    let image = status.image.as_ref()?;
    let wanted = &image.wanted;
    let (code, verdict, what, why, remedy) = match &image.next {
        Next::Done => return None,
        Next::Go => (
            Code::ImageRebooting,
            Verdict::Fine,
            format!("this master restarts for image {wanted}"),
            "it has its turn".to_owned(),
            "it is back within minutes, or falls back to the image before".to_owned(),
        ),
        Next::Brings { trouble: None, .. } => (
            Code::ImageDownloading,
            Verdict::Fine,
            format!("image {wanted} comes"),
            image.in_words(),
            "this master goes in its turn once all of it is in the other slot".to_owned(),
        ),
        Next::Brings { trouble: Some(trouble), .. } => (
            Code::ImageDownloadFailed,
            Verdict::Degraded,
            format!("image {wanted} does not come to this master"),
            trouble.what.clone(),
            format!("{}; 'systemctl start quorate-image' tries again at once", trouble.remedy),
        ),
        Next::Waits { why, until } => (
            Code::ImageWaiting,
            Verdict::Fine,
            format!("image {wanted} waits"),
            why.clone(),
            format!("the roll goes on with {until}"),
        ),
        Next::Failed { why } => (
            Code::ImageFailed,
            Verdict::Degraded,
            format!("image {wanted} failed on this master"),
            why.clone(),
            "the next run notes it for the whole cluster".to_owned(),
        ),
        Next::Stopped { why, instead } => (
            Code::ImageUpdateStopped,
            Verdict::Degraded,
            format!("the roll of image {wanted} has stopped"),
            why.clone(),
            instead.clone(),
        ),
    };
    Some(Finding { code, verdict, part: Some(Part::Image), what, why, remedy })
}
