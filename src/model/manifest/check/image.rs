//! The rules for `spec.image`.

use super::Found;
use crate::manifest::document::{Metadata, Spec};
use crate::manifest::image::WINDOW;

pub(super) fn image(metadata: Option<&Metadata>, spec: &Spec, found: &mut Found<'_>) {
    let Some(written) = &spec.image else { return };
    let image = &written.value;
    let least = metadata.and_then(|metadata| metadata.min_image_version.as_ref());
    if let (Some(version), Some(least)) = (&image.version, least)
        && version.value < least.value
    {
        found.invalid(
            "image-below-least",
            "spec.image.version",
            &version.place,
            format!("the masters are to run version {}", version.value),
            &format!("'metadata.minImageVersion' demands {}: a master that runs this version would refuse this very manifest", least.value),
            "write a version that is at least that, or lower 'minImageVersion'",
        );
        found.see(&least.place, "the least version");
    }
    match (&image.source, &image.sha256) {
        // The one that is missing was written, and is reported already.
        _ if !found.all_read("spec.image") => {}
        (Some(source), None) => found.invalid(
            "image-unvouched",
            "spec.image.source",
            &source.place,
            format!("the masters download the image from '{}'", source.value),
            "without a checksum, whoever can write there could replace the masters' system",
            "add 'sha256' with what 'sha256sum' prints for the list of files there",
        ),
        (None, Some(sha256)) => found.invalid(
            "image-unvouched",
            "spec.image.sha256",
            &sha256.place,
            "'sha256' is set without 'source'".to_owned(),
            "the masters do not know where to download the image",
            "add 'source', or leave 'sha256' out",
        ),
        _ => {}
    }
    if let (Some(canary), Some(masters)) = (&image.canary, &spec.masters)
        && found.all_read("spec.masters")
        && !masters.value.iter().any(|master| master.value.name.as_ref().is_some_and(|name| name.value == canary.value))
    {
        found.invalid(
            "image-canary",
            "spec.image.canary",
            &canary.place,
            format!("'{}' shall go first", canary.value),
            "no master of this manifest has that name, so the update would never start",
            "write the name of a master, or leave 'canary' out",
        );
        found.see(&masters.place, "the masters");
    }
    let length = image.window.as_ref().and_then(|window| window.value.length.as_ref());
    if let Some(length) = length.filter(|length| !WINDOW.contains(&length.value.duration())) {
        found.invalid(
            "image-window",
            "spec.image.window.for",
            &length.place,
            format!("a window of {}", length.value),
            "a restart takes minutes, and a window begins once a day at most",
            "write 10min to 1440min, for example 180min",
        );
    }
}
