//! The world that is explored: who is up, the key and the lock in etcd, the member list. What is decided in it is
//! decided by the shipped functions. Masters of the same state are interchangeable, so a state is a sorted list of
//! them.

use crate::quorum::membership::Safety;
use crate::quorum::quorum;
use crate::reboot_lock::permission::{
    Cluster, Facts, List, Membership, Peer, PeerReport, Taking, may_change_members, may_go, may_release, may_take,
};
use crate::reboot_lock::proof::{CALLED_OFF_AFTER_S, ReleaseFacts, ReleaseVerdict, is_over};
use crate::reboot_lock::shutdown::may_go_in_passing;
use crate::reboot_lock::testing::{at, boot, name, turn};
use crate::reboot_lock::tests::back;
use crate::reboot_lock::{LockState, RebootLock};
use quorate_base::ident::Generation;

/// The place of a master in its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Life {
    Up,
    /// Its shutdown is under way, ordered from elsewhere, and it still serves.
    Leaving,
    /// It has the turn and goes down.
    Going,
    /// Down on purpose.
    Away,
    /// Down by a fault.
    Crashed,
}

/// The work that runs on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Work {
    Nothing,
    /// It was granted the turn on what it saw, and has not written the key yet.
    Granted,
    /// It may change the member list, by what it saw, and has not done so yet.
    Changing,
}

/// The relation of a master's boot to the turn that it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Has {
    No,
    /// The turn was taken in the boot that still runs.
    SameBoot,
    /// It has booted since.
    Older,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Master {
    pub(super) life: Life,
    pub(super) work: Work,
    pub(super) has: Has,
    /// It has the lock on the member list.
    pub(super) lock: bool,
    /// The number of reboots that are still to be requested here.
    pub(super) asks: u8,
    /// An administrator waits for its reboot.
    pub(super) asked: bool,
    /// The number of times that an administrator may reboot it without a request.
    pub(super) plain: u8,
    /// Its last absence began so.
    pub(super) passing: bool,
    /// It runs the newer of two manifests.
    pub(super) newer: bool,
    /// The others were told so.
    pub(super) told_newer: bool,
    /// Another master crashed after this one looked.
    pub(super) surprised: bool,
}

/// The progress of the replacement that the newer manifest asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Change {
    None,
    Learner,
    /// A voter more than the manifest names.
    Extra,
    Done,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) masters: Vec<Master>,
    pub(super) change: Change,
    /// Faults that may still happen.
    pub(super) crashes: u8,
    /// True when an administrator may still take the turn away.
    pub(super) release: bool,
    pub(super) manifest: bool,
}

impl State {
    pub(super) fn first(count: usize, asks: &[u8], crashes: u8, manifest: bool) -> Self {
        let master = |asks| Master {
            life: Life::Up,
            work: Work::Nothing,
            has: Has::No,
            lock: false,
            asks,
            asked: false,
            plain: 0,
            passing: false,
            newer: false,
            told_newer: false,
            surprised: false,
        };
        let masters = (0..count).map(|number| master(asks.get(number).copied().unwrap_or(0))).collect();
        Self { masters, change: Change::None, crashes, release: crashes > 0, manifest }.sorted()
    }

    /// Returns the same, and an administrator may reboot so many masters without asking.
    pub(super) fn plainly(mut self, masters: usize) -> Self {
        self.masters.iter_mut().take(masters).for_each(|master| master.plain = 1);
        self.sorted()
    }

    pub(super) fn sorted(mut self) -> Self {
        self.masters.sort_unstable();
        self
    }

    pub(super) fn up(&self) -> usize {
        self.masters.iter().filter(|master| is_there(master.life)).count()
    }

    /// Returns the voter that is replaced lives on in the model; it counts as up.
    pub(super) fn voters(&self) -> (usize, usize) {
        let extra = usize::from(self.change == Change::Extra);
        (self.masters.len() + extra, self.up() + extra)
    }

    pub(super) fn has_quorum(&self) -> bool {
        let (all, up) = self.voters();
        up >= quorum(all)
    }

    pub(super) fn crashed(&self) -> bool {
        self.masters.iter().any(|master| master.life == Life::Crashed)
    }

    pub(super) fn held(&self) -> LockState {
        let holder = self.masters.iter().position(|master| master.has != Has::No);
        holder.map_or(LockState::Free, |holder| LockState::By(self.turn_of(holder)))
    }

    pub(super) fn turn_of(&self, holder: usize) -> RebootLock {
        turn(holder, if self.masters[holder].has == Has::SameBoot { 2 } else { 1 })
    }

    /// Returns what master `me` reads now.
    pub(super) fn facts(&self, me: usize) -> Facts {
        let generation = |newer: bool| Generation(if newer { 2 } else { 1 });
        let peer = |(number, master): (usize, &Master)| Peer {
            name: name(number),
            seat: Membership::Voter,
            unhealthy: (!is_there(master.life)).then(|| "no answer".into()),
            told: Some(PeerReport {
                generation: generation(master.told_newer),
                open: None,
                trying: None,
                router: true,
                ails: None,
            }),
        };
        let strangers = match self.change {
            Change::None | Change::Done => Vec::new(),
            Change::Learner => vec![("the new one".to_owned(), Membership::Learner)],
            Change::Extra => vec![("the old one".to_owned(), Membership::Voter)],
        };
        let cluster = if self.has_quorum() {
            Cluster::Read(List {
                own: Membership::Voter,
                leads: false,
                peers: self.masters.iter().enumerate().filter(|(number, _)| *number != me).map(peer).collect(),
                strangers,
                changed_by: (self.change != Change::None).then_some(Generation(2)),
                held: self.held(),
                at_work: None,
                alarms: Vec::new(),
            })
        } else {
            Cluster::NotRead { why: "no quorum".into() }
        };
        Facts { me: name(me), generation: generation(self.masters[me].newer), cluster }
    }

    pub(super) fn here(&self, me: usize, seconds: i64) -> ReleaseFacts {
        ReleaseFacts {
            me: name(me),
            boot: boot(2),
            now: at(seconds),
            stopping: matches!(self.masters[me].life, Life::Leaving | Life::Going),
            ..back()
        }
    }

    pub(super) fn with(&self, me: usize, change: impl FnOnce(&mut Master)) -> Self {
        let mut next = self.clone();
        change(&mut next.masters[me]);
        next
    }

    /// Returns what etcd does with the transaction of `me`: the key is as it was read, and the lock is still its own.
    pub(super) fn written(&self, me: usize) -> Option<Self> {
        let may = match may_take(&self.held(), &name(me), &boot(2), crate::reboot_lock::Operation::Reboot) {
            Taking::Write | Taking::Has => self.masters[me].lock && self.has_quorum(),
            Taking::Not => false,
        };
        may.then(|| self.with(me, |master| master.has = Has::SameBoot))
    }

    /// Steps that are an administrator's doing and no fault: they go on happening.
    pub(super) fn progress(&self) -> Vec<State> {
        let mut next = Vec::new();
        let lock_free = self.masters.iter().all(|master| !master.lock);
        for (me, master) in self.masters.iter().enumerate() {
            match (master.life, master.work) {
                (Life::Up, Work::Nothing) => {
                    // The verb: lock, look, judge.
                    if master.asked && lock_free && may_go(&self.facts(me)) == Safety::Safe {
                        next.push(self.with(me, |master| {
                            (master.work, master.lock, master.surprised) = (Work::Granted, true, false);
                        }));
                    }
                    // A run: it tells what it runs, ends its own turn, changes the list.
                    if master.told_newer != master.newer && self.has_quorum() {
                        next.push(self.with(me, |master| master.told_newer = master.newer));
                    }
                    let over = is_over(&self.held(), &self.here(me, CALLED_OFF_AFTER_S));
                    if matches!(over, ReleaseVerdict::GiveBack { .. }) && self.has_quorum() {
                        next.push(self.with(me, |master| master.has = Has::No));
                    }
                    let all_up = self.up() == self.masters.len();
                    let wanted = master.newer && self.change != Change::Done && all_up;
                    if wanted && lock_free && may_change_members(&self.held(), &name(me)).is_ok() {
                        next.push(self.with(me, |master| {
                            (master.work, master.lock) = (Work::Changing, true);
                        }));
                    }
                }
                (Life::Leaving, Work::Nothing) => match may_go_in_passing(&self.facts(me)) {
                    Safety::Safe if lock_free => next.push(self.with(me, |master| {
                        (master.work, master.lock, master.surprised) = (Work::Granted, true, false);
                    })),
                    // No master could give it a turn: it goes as if it had crashed.
                    Safety::Never { .. } => next.push(self.with(me, |master| master.life = Life::Crashed)),
                    Safety::Safe | Safety::NotNow { .. } => {}
                },
                (Life::Up | Life::Leaving, Work::Granted) => match self.written(me) {
                    Some(written) => next.push(written.with(me, |master| {
                        master.passing = master.life == Life::Leaving;
                        (master.life, master.work, master.lock) = (Life::Going, Work::Nothing, false);
                        master.asked = false;
                    })),
                    None => next.push(self.with(me, |master| (master.work, master.lock) = (Work::Nothing, false))),
                },
                // A member call knows no lock: one that was granted earlier is carried out whatever happened since.
                (Life::Up | Life::Leaving, Work::Changing) => {
                    let mut done = self.with(me, |master| (master.work, master.lock) = (Work::Nothing, false));
                    if self.has_quorum() {
                        done.change = match self.change {
                            Change::None => Change::Learner,
                            Change::Learner => Change::Extra,
                            Change::Extra | Change::Done => Change::Done,
                        };
                    }
                    next.push(done);
                }
                (Life::Going, _) => next.push(self.with(me, |master| master.life = Life::Away)),
                (Life::Away | Life::Crashed, _) => next.push(self.with(me, |master| {
                    master.life = Life::Up;
                    if master.has == Has::SameBoot {
                        master.has = Has::Older;
                    }
                })),
            }
        }
        next.into_iter().map(State::sorted).collect()
    }

    /// Returns what people and faults add.
    pub(super) fn events(&self) -> Vec<State> {
        let mut next = Vec::new();
        for (me, master) in self.masters.iter().enumerate() {
            if master.asks > 0 && !master.asked && master.life == Life::Up {
                next.push(self.with(me, |master| {
                    master.asks -= 1;
                    master.asked = true;
                }));
            }
            if master.plain > 0 && master.life == Life::Up && master.work == Work::Nothing {
                next.push(self.with(me, |master| {
                    master.plain -= 1;
                    (master.life, master.asked) = (Life::Leaving, false);
                }));
            }
            if self.manifest && !master.newer && master.life == Life::Up {
                next.push(self.with(me, |master| master.newer = true));
            }
            if self.crashes == 0 {
                continue;
            }
            let fault = |mut state: State| {
                state.crashes -= 1;
                state
            };
            // The lease of its lock ends while it stands still; it goes on with what it knew.
            if master.lock {
                next.push(fault(self.with(me, |master| master.lock = false)));
            }
            // The verb is killed before, or right after, its transaction; or the answer is lost and it gives up.
            if master.work == Work::Granted {
                let killed = |master: &mut Master| (master.work, master.lock) = (Work::Nothing, false);
                next.push(fault(self.with(me, killed)));
                next.extend(self.written(me).map(|written| fault(written.with(me, killed))));
            }
            if is_there(master.life) {
                let mut crashed = self.with(me, |master| {
                    (master.life, master.work, master.lock) = (Life::Crashed, Work::Nothing, false);
                    master.asked = false;
                });
                crashed.masters.iter_mut().for_each(|other| other.surprised |= other.life != Life::Crashed);
                next.push(fault(crashed));
            }
        }
        let holder = self.masters.iter().position(|master| master.has != Has::No);
        for by in 0..self.masters.len() {
            let Some(holder) = holder.filter(|_| self.release && self.masters[by].life == Life::Up) else { continue };
            let answers = is_there(self.masters[holder].life);
            if may_release(&self.turn_of(holder), &name(by), false, answers).is_ok() {
                let mut released = self.with(holder, |master| master.has = Has::No);
                released.release = false;
                next.push(released);
            }
        }
        next.into_iter().map(State::sorted).collect()
    }
}

pub(super) fn is_there(life: Life) -> bool {
    matches!(life, Life::Up | Life::Leaving | Life::Going)
}
