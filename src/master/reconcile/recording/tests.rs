//! The recording keeps what is news, within its room.

use super::super::apply::converge;
use super::super::sim::{self, SimHost};
use super::*;
use crate::support_bundle;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;
use tokio::time::Instant;

async fn run(host: &mut SimHost, paths: &Paths) {
    let (desired, mut recorder) = (sim::desired(&[]), Recorder::new(paths));
    let mut hear = |event: Event<'_>| recorder.hear(&desired, &event);
    converge(host, &desired, Instant::now() + Duration::from_secs(5), &mut hear).await;
    assert!(recorder.trouble().is_none());
}

fn written(paths: &Paths) -> usize {
    fs::read_to_string(paths.decisions()).map_or(0, |text| text.lines().count())
}

/// Decides again what is in both files.
fn replayed(paths: &Paths) -> Replayed {
    let written = [paths.former_decisions(), paths.decisions()].map(|place| fs::read(place).unwrap_or_default());
    replay(written.concat().as_slice()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_news_are_noted_and_all_of_them_are_decided_again() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::below(root.path());
    fs::create_dir_all(paths.run()).unwrap();
    let mut host = SimHost { peers_agree: false, ..SimHost::new() };
    run(&mut host, &paths).await;
    let waiting = written(&paths);
    assert!(waiting > 0);
    run(&mut host, &paths).await;
    assert_eq!(written(&paths), waiting, "it waits for the same");
    host.peers_agree = true;
    run(&mut host, &paths).await;
    let converged = written(&paths);
    assert!(converged > waiting);
    run(&mut host, &paths).await;
    assert_eq!(written(&paths), converged, "it is as it should be");
    let replayed = replayed(&paths);
    assert_eq!((replayed.decisions, replayed.otherwise), (converged, Vec::new()));
    assert_eq!(fs::metadata(paths.decisions()).unwrap().permissions().mode() & 0o777, 0o600);
}

#[tokio::test(start_paused = true)]
async fn the_support_bundle_holds_a_recording_that_can_be_decided_again() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::below(root.path());
    fs::create_dir_all(paths.run()).unwrap();
    run(&mut SimHost::new(), &paths).await;
    let files = support_bundle::gather::files(&paths, root.path());
    let bundled = files.iter().find(|entry| entry.name() == "decisions.jsonl").unwrap();
    let replayed = replay(bundled.content().as_bytes()).unwrap();
    assert_eq!((replayed.decisions, replayed.otherwise), (written(&paths), Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn a_full_file_gives_way_and_the_one_before_it_goes() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::below(root.path());
    fs::create_dir_all(paths.run()).unwrap();
    for _ in 0..2 {
        run(&mut SimHost::new(), &paths).await;
        let whole = fs::read(paths.decisions()).unwrap();
        let times = usize::try_from(MOST_BYTES).unwrap() / whole.len();
        fs::write(paths.decisions(), whole.repeat(times)).unwrap();
    }
    run(&mut SimHost::new(), &paths).await;
    let size = |path| fs::metadata(path).unwrap().len();
    assert!(size(paths.decisions()) < MOST_BYTES && size(paths.former_decisions()) <= MOST_BYTES);
    assert!(replayed(&paths).otherwise.is_empty());
}

#[test]
fn what_is_no_recording_is_refused_with_its_line_and_a_line_without_an_end_is_left_out() {
    assert_eq!(replay(&b""[..]).unwrap().decisions, 0);
    assert_eq!(replay(&b"{\"at\":"[..]).unwrap().decisions, 0);
    let said = replay(&b"{}\n"[..]).unwrap_err().to_string();
    assert!(said.starts_with("line 1 is not a decision that this version can read: missing field"), "{said}");
}
