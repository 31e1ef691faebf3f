//! The same hosts with the shortest logs that amount to the same. Whoever looks at every order of events sees by it
//! that two ways have come to one state.

use super::{Change, Disk, Entry, Etcd, Id, Process, State};
use std::collections::BTreeSet;
use std::rc::Rc;

impl Etcd {
    /// Puts one entry in place of all those between which no member stands, as a snapshot does, and counts terms and
    /// time anew: the links have been steady for long, and every lease that has an end is at it.
    pub fn squash(&mut self) {
        let clusters: BTreeSet<Id> = self.hosts.iter().filter_map(|host| Some(host.disk.as_ref()?.cluster)).collect();
        clusters.into_iter().for_each(|cluster| self.squash_logs(cluster));
        (self.now, self.steady_since, self.led_since) = (0, 0, 0);
    }

    fn squash_logs(&mut self, cluster: Id) {
        let disks = || self.hosts.iter().filter_map(|host| host.disk.as_ref()).filter(|disk| disk.cluster == cluster);
        let Some(longest) = disks().max_by_key(|disk| disk.commit) else { return };
        let history = longest.log[..longest.commit].to_vec();
        let is_same = |(one, other): &(&Rc<Entry>, &Rc<Entry>)| Rc::ptr_eq(one, other) || one == other;
        let shared = |disk: &Disk| disk.log.iter().zip(&history).take_while(is_same).count();
        let mut points: BTreeSet<usize> =
            disks().flat_map(|disk| [shared(disk), disk.commit.min(shared(disk))]).collect();
        let leads = self.hosts.iter().filter(|host| host.disk.as_ref().is_some_and(|disk| disk.cluster == cluster));
        let matched =
            leads.filter_map(|host| host.process.as_ref()?.lead.as_ref()).flat_map(|lead| lead.matched.values());
        points.extend(matched.map(|length| (*length).min(history.len())));
        // The first members begin with these, each by itself, also long after the others.
        let first = history.iter().take_while(|entry| matches!(entry.change, Change::Add(_))).count();
        points.retain(|point| *point > first);

        let mut terms: BTreeSet<u64> = disks().flat_map(|disk| disk.log.iter().map(|entry| entry.term)).collect();
        terms.extend(disks().map(|disk| disk.term));
        terms.remove(&0);
        let term = |of: u64| terms.range(..=of).count() as u64;

        let (mut state, mut from, mut log) = (State::default(), 0, history[..first].to_vec());
        for point in &points {
            history[from..*point].iter().for_each(|entry| state.apply(&entry.change));
            state.values.values_mut().for_each(|value| value.lease = value.lease.and(Some((0, 0))));
            let last = history[*point - 1].term;
            log.push(Rc::new(Entry { term: term(last), change: Change::Snapshot(state.clone()) }));
            from = *point;
        }
        let length = |of: usize| of.min(first) + points.range(..=of).count() + of.saturating_sub(history.len());
        let kept: Vec<usize> = self.hosts.iter().map(|host| host.disk.as_ref().map_or(0, shared)).collect();
        for (host, kept) in self.hosts.iter_mut().zip(kept) {
            let Some(disk) = host.disk.as_mut().filter(|disk| disk.cluster == cluster) else { continue };
            let tail = disk.log[kept..].iter().map(|entry| {
                let change = entry.change.clone();
                Rc::new(Entry { term: term(entry.term), change })
            });
            disk.log = log[..length(kept)].iter().cloned().chain(tail).collect();
            (disk.commit, disk.term) = (length(disk.commit.min(kept)), term(disk.term));
            if let Some(process) = &mut host.process {
                let mut anew = Process { applied: 0, state: State::default(), ..process.clone() };
                anew.catch_up(disk);
                if let Some(lead) = &mut anew.lead {
                    lead.matched.retain(|id, _| anew.state.members.contains_key(id));
                    lead.matched.values_mut().for_each(|matched| *matched = length(*matched));
                }
                *process = anew;
            }
        }
    }
}
