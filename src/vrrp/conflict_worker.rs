//! The thread that asks the links whether other hosts hold virtual addresses.

use super::conflict::{Search, claimed};
use super::fact::{EventQueue, Fact};
use super::packet::Family;
use super::reporter::{Note, Notes};
use super::socket::FrameSocket;
use quorate_base::ident::Mac;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// Three probes, as in RFC 5227, but within the 300 ms for which a router with an interval of 100 ms listens anyway.
const PROBES: usize = 3;
const PROBE_WAIT: Duration = Duration::from_millis(70);
/// Bounds the work and the memory that a flood can cause.
const MOST_FRAMES: usize = 1024;
const MOST_HOLDERS: usize = 4;

/// Answers each request. If a link cannot be asked, its addresses count as free: the VIP must not depend on this check.
pub fn run(requests: &Receiver<Vec<Search>>, events: &EventQueue, notes: &Notes) {
    for mut searches in requests {
        let warn = |error: &io::Error| {
            notes.tell(Note::Warning(format!("cannot check whether another host holds the VIP: {error}")));
        };
        let key = |search: &Search| (search.index, Family::of(search.address));
        let keys: BTreeSet<_> = searches.iter().map(key).collect();
        let open = |key: (u32, Family)| Some((key, FrameSocket::for_probes(key.0, key.1).inspect_err(warn).ok()?));
        let sockets: BTreeMap<_, _> = keys.into_iter().filter_map(open).collect();
        for _ in 0..PROBES {
            for search in searches.iter().filter(|search| search.held || search.holders.is_empty()) {
                // A link that sends nothing sends no advertisement either, and that is reported.
                let _ = sockets.get(&key(search)).map(|socket| socket.send(&search.question()));
            }
            std::thread::sleep(PROBE_WAIT);
            sockets.iter().for_each(|((index, _), socket)| collect(*index, socket, &mut searches));
            // Two holders are reported at once.
            if searches.iter().all(|search| search.held) && searches.iter().any(has_other_holder) {
                break;
            }
        }
        if searches.iter().any(|search| !search.holders.is_empty()) {
            let own = own_macs();
            searches.iter_mut().for_each(|search| search.holders.retain(|mac| !own.contains(mac)));
        }
        events.tell(Fact::Searched(searches));
    }
}

fn has_other_holder(search: &Search) -> bool {
    search.holders.iter().any(|mac| !own_macs().contains(mac))
}

fn collect(index: u32, socket: &FrameSocket, searches: &mut [Search]) {
    let mut buffer = [0; 128];
    let frames = (0..MOST_FRAMES).map_while(|_| socket.receive(&mut buffer).map(claimed));
    for (address, mac) in frames.flatten() {
        if let Some(search) = searches.iter_mut().find(|search| (search.index, search.address) == (index, address))
            && search.holders.len() < MOST_HOLDERS
            && !search.holders.contains(&mac)
        {
            search.holders.push(mac);
        }
    }
}

/// Linux answers ARP on every link of the host, so a second port on the same switch answers too.
fn own_macs() -> Vec<Mac> {
    let links = nix::ifaddrs::getifaddrs().into_iter().flatten();
    links.filter_map(|link| link.address?.as_link_addr()?.addr()).map(Mac).collect()
}
