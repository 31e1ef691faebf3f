//! Finds the masters for `quorate poweroff`. It asks them at once, and sets the timer of each that has proved to be one
//! without waiting for those that hang.

use super::{Deadline, persist};
use crate::remote::HURRIED_LOGIN;
use crate::remote::plan::listing::{self, Listing};
use crate::remote::plan::poweroff::{Answers, is_master};
use crate::remote::ssh::{Connection, Login, in_parallel};
use quorate_model::manifest::{Manifest, Master};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time that a timer waits for the other masters, whose manifests may show that its host is no master any more.
const OTHERS_ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The result of the search.
pub(super) struct Found {
    pub listing: Listing,
    /// It has an answer for each master of the listing.
    pub answers: Answers,
    /// The hosts that have their timer.
    pub armed: BTreeSet<IpAddr>,
}

struct Search<'a> {
    file: &'a Manifest,
    login: &'a Login,
    /// None in a dry run.
    deadline: Option<Deadline>,
    answers: Mutex<Answers>,
    answered: Condvar,
}

/// Searches from `file`, and sets timers for `deadline`.
pub(super) fn find(file: &Manifest, login: &Login, deadline: Option<Deadline>) -> Found {
    let search = Search { file, login, deadline, answers: Mutex::default(), answered: Condvar::new() };
    let mut armed = BTreeSet::new();
    let listing = listing::search(file, &[], |master, next| {
        armed.extend(search.ask_all(next.iter().chain([master])));
        search.answers()[&master.address].clone()
    });
    armed.extend(search.ask_all(listing.manifest.voters.iter()));
    Found { listing, answers: search.answers.into_inner().unwrap_or_else(PoisonError::into_inner), armed }
}

impl Search<'_> {
    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks those of `masters` that were not asked yet, and returns those that got their timer.
    fn ask_all<'m>(&self, masters: impl Iterator<Item = &'m Master>) -> Vec<IpAddr> {
        let mut new: BTreeMap<_, _> = masters.map(|master| (master.address, self.login.to(master))).collect();
        new.retain(|address, _| !self.answers().contains_key(address));
        let (count, new) = (self.answers().len() + new.len(), Vec::from_iter(new.into_values()));
        in_parallel(&new, |host| self.ask(host, count).then_some(host.address)).into_iter().flatten().collect()
    }

    fn ask(&self, host: &Connection, count: usize) -> bool {
        let answer = persist(|| host.manifest_after(HURRIED_LOGIN));
        self.answers().insert(host.address, answer);
        self.answered.notify_all();
        let (answers, _) = self
            .answered
            .wait_timeout_while(self.answers(), OTHERS_ANSWER_WITHIN, |answers| answers.len() < count)
            .unwrap_or_else(PoisonError::into_inner);
        let is_proved = is_master(host.address, self.file, &answers);
        drop(answers);
        is_proved && self.deadline.is_some_and(|deadline| persist(|| deadline.arm(host, HURRIED_LOGIN)).is_ok())
    }
}
