//! A torn write-ahead log, the very thing for which its readers were written. The damage knows the format: it changes
//! lengths, padding and checksums of whole frames as well as bytes, so that it gets past the first check. What once
//! made a reader panic lies in `corpus/wal` and is read first.

use crate::{Chance, corpus, damage, fuzz_with};
use quorate_etcd::local::wal::damage::{Examiner, Place};
use quorate_etcd::local::wal::tail;

const NAME: &str = "0000000000000000-0000000000000000.wal";
const NEXT: &str = "0000000000000001-0000000000000007.wal";

/// Neither reader panics, and damage is found inside the segment.
fn log(bytes: &[u8]) -> bool {
    let examine = |place| Examiner::default().segment(NAME, bytes, place);
    let (inner, last) = (examine(Place::Inner), examine(Place::Last));
    if inner.is_ok() {
        assert_eq!(last, Ok(()), "an inner segment is held to more than the last one");
    }
    for damage in [&inner, &last].into_iter().filter_map(|verdict| verdict.as_ref().err()) {
        assert!(damage.offset < bytes.len().max(1), "{damage}");
    }
    // Two segments whose boundary lies anywhere.
    let (first, second) = bytes.split_at(bytes.len() / 2);
    let mut examiner = Examiner::default();
    let _verdict =
        examiner.segment(NAME, first, Place::Inner).and_then(|()| examiner.segment(NEXT, second, Place::Last));
    let _log = tail::read(bytes, 1);
    let _log = tail::read(bytes, u64::MAX);
    last.is_ok()
}

#[test]
fn a_torn_log_never_stops_its_readers() {
    let inputs = corpus(&["tests/search/fuzz/corpus/wal"], ".wal");
    fuzz_with("wal", log, &inputs, |input, other, chance| {
        if chance.below(3) == 0 { damage(input, other, chance) } else { tear(input, chance) }
    });
}

/// Returns offset, length of the record and padding of each frame, as far as they can be followed.
fn frames(bytes: &[u8]) -> Vec<(usize, usize, usize)> {
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(field) = bytes.get(at..at + 8) {
        let field = u64::from_le_bytes(field.try_into().unwrap());
        let (record, padding) =
            (usize::try_from(field & ((1 << 56) - 1)).unwrap(), usize::from((field >> 56) as u8 & 7));
        if field == 0 || record > bytes.len() {
            break;
        }
        found.push((at, record, padding));
        at += 8 + record + padding;
    }
    found
}

/// Damage as disks and power cuts do it, frame by frame.
fn tear(input: &mut Vec<u8>, chance: &mut Chance) {
    let frames = frames(input);
    if frames.is_empty() {
        return damage(input, &[], chance);
    }
    let (at, record, padding) = frames[chance.below(frames.len())];
    let end = at + 8 + record + padding;
    let write = |input: &mut Vec<u8>, field: u64| input[at..at + 8].copy_from_slice(&field.to_le_bytes());
    match chance.below(8) {
        // A length that is off by a little, or by everything.
        0 => write(input, (record + chance.below(24)).saturating_sub(12) as u64 | (0x80 | padding as u64) << 56),
        1 => write(input, u64::from_le_bytes(std::array::from_fn(|_| chance.byte()))),
        // Padding that is not there.
        2 => write(input, record as u64 | (0x80 | chance.below(8) as u64) << 56),
        // Cut off around the end of a frame.
        3 => input.truncate((end + chance.below(16)).saturating_sub(8)),
        // A sector, or the rest of the page, that never reached the disk.
        4 => {
            let from = (at / 512 * 512).min(input.len());
            let to = (from + 512 * (1 + chance.below(3))).min(input.len());
            input[from..to].fill([0, 0xff][chance.below(2)]);
        }
        // A frame twice, or gone.
        5 if end <= input.len() => {
            let frame = input[at..end].to_vec();
            input.splice(at..at, frame);
        }
        6 if end <= input.len() => drop(input.drain(at..end)),
        // A byte of the record.
        _ => {
            let place = at + 8 + chance.below(record.max(1));
            if let Some(byte) = input.get_mut(place) {
                *byte ^= 1 << chance.below(8);
            }
        }
    }
}
