//! The store on a directory; on a bucket of a real server it is in tests/etcd/bucket.rs.

use super::*;
use crate::backup::tests::record;
use std::fs;
use std::io::Write;

/// Returns the store of the cluster that `record` is of.
fn store(place: &Path, record: &Record) -> (Store, PathBuf) {
    let folder = place.join(folder(&record.cluster));
    fs::create_dir(&folder).unwrap();
    (Store::in_directory(place, &record.cluster), folder)
}

async fn written(store: &Store, record: &Record) {
    let (part, mut file) = store.begin(&record.stem(), Path::new("/none")).await.unwrap();
    file.write_all(b"object").unwrap();
    store.finish(&part, &file, record).await.unwrap();
    store.record(record).await.unwrap();
}

#[tokio::test]
async fn a_store_lists_what_is_whole_and_ours_and_removes_nothing_else() {
    let place = tempfile::tempdir().unwrap();
    let first = record("2026-11-22T20:00:00Z", true);
    let (store, folder) = store(place.path(), &first);
    let second = record("2026-11-22T21:00:00Z", false);
    written(&store, &second).await;
    written(&store, &first).await;
    // Another cluster's, one without an object, one under another name, and what others keep there.
    let mut foreign = record("2026-11-22T22:00:00Z", true);
    foreign.cluster = "4f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap();
    written(&store, &foreign).await;
    let gone = record("2026-11-22T23:00:00Z", true);
    store.record(&gone).await.unwrap();
    fs::copy(folder.join("20261122T200000Z-m2.json"), folder.join("copy.json")).unwrap();
    fs::write(folder.join("notes.txt"), "mine").unwrap();
    let (unfinished, _) = store.begin("20261122T190000Z-m2", Path::new("/none")).await.unwrap();
    let (others, _) = store.begin("20261122T190000Z-m3", Path::new("/none")).await.unwrap();

    assert_eq!(store.records().await.unwrap().0, [first.clone(), second]);
    assert_eq!(Store::clusters(place.path()).unwrap(), std::slice::from_ref(&first.cluster));
    store.sweep(&"m2".parse().unwrap()).await.unwrap();
    assert!(!unfinished.exists() && others.exists(), "m3 may be at work on its own");
    store.remove(&first.stem()).await.unwrap();
    store.remove(&first.stem()).await.unwrap();
    assert_eq!(store.records().await.unwrap().0.len(), 1);
    assert!(folder.join("notes.txt").exists() && folder.join("copy.json").exists());
}

#[tokio::test]
async fn a_backup_is_never_written_over() {
    let place = tempfile::tempdir().unwrap();
    let proven = record("2026-11-22T20:00:00Z", true);
    let (store, folder) = store(place.path(), &proven);
    written(&store, &proven).await;
    let taken = |begun| matches!(begun, Err(StoreError::Taken(_)));
    assert!(taken(store.begin(&proven.stem(), Path::new("/none")).await));
    assert_eq!(store.records().await.unwrap().0, std::slice::from_ref(&proven));
    let (under_way, _file) = store.begin("20261122T200001Z-m2", Path::new("/none")).await.unwrap();
    assert!(taken(store.begin("20261122T200001Z-m2", Path::new("/none")).await));
    assert!(under_way.exists() && fs::read_dir(folder).unwrap().count() == 3, "nothing else is left");
}

#[tokio::test]
async fn the_newest_proven_one_by_now_is_found_among_others() {
    let place = tempfile::tempdir().unwrap();
    let now = "2026-11-22T21:00:00Z".parse().unwrap();
    let proven = record("2026-11-22T20:00:00Z", true);
    let (store, _) = store(place.path(), &proven);
    assert_eq!(store.newest(now).await.unwrap(), None);
    for other in [("2026-11-22T19:00:00Z", true), ("2026-11-22T20:30:00Z", false), ("2030-01-01T00:00:00Z", true)] {
        written(&store, &record(other.0, other.1)).await;
    }
    written(&store, &proven).await;
    assert_eq!(store.newest(now).await.unwrap(), Some(proven));
}
