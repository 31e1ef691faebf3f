//! The planted faults. Each stands for a kind that has happened, here or elsewhere: a wrong comparison, a majority
//! where unanimity is needed, a lease one step too long, a marker written late, a ratchet off by one.
//!
//! A text is as short as it can be and still stand once in its file, so that a change of wording nearby moves nothing.

/// One small fault.
pub struct Mutant {
    /// The name of the fault.
    pub name: &'static str,
    pub file: &'static str,
    /// The text that stands there, once.
    pub text: &'static str,
    pub becomes: &'static str,
    pub package: &'static str,
    /// The filter of the test runner for the unit tests that are run.
    pub tests: &'static str,
}

const fn etcd(
    name: &'static str,
    file: &'static str,
    text: &'static str,
    becomes: &'static str,
    tests: &'static str,
) -> Mutant {
    Mutant { name, file, text, becomes, package: "quorate", tests }
}

const fn vrrp(
    name: &'static str,
    file: &'static str,
    text: &'static str,
    becomes: &'static str,
    tests: &'static str,
) -> Mutant {
    Mutant { name, file, text, becomes, package: "quorate-vrrp", tests }
}

pub const MUTANTS: &[Mutant] = &[
    // In the shipped drivers, which the simulator runs
    etcd(
        "the member list is changed without the lock",
        "src/etcd/driver/membership.rs",
        "Ok(lock) => {",
        "Ok(lock) => { endpoint.unlock_members(lock.clone()).await;",
        "simulation::tests::planned",
    ),
    etcd(
        "the member list is not read again under the lock",
        "src/etcd/driver/membership.rs",
        "match endpoint.view().await {",
        "match async { endpoint.unlock_members(lock.clone()).await; let old = endpoint.view().await; endpoint.lock_members().await?; old }.await {",
        "simulation::tests::planned",
    ),
    etcd(
        "the marker is written only after the start",
        "src/etcd/driver/steps.rs",
        "self.node.write_marker(marker)",
        "Ok(())",
        "simulation::tests::planned",
    ),
    etcd(
        "the turn is taken on a look from before the lock",
        "src/downtime/cluster.rs",
        "let lock = endpoint.lock_members().await?;\n        let taken = async {\n            let (outlook, read) = self.look_at(&endpoint).await?;",
        "let (outlook, read) = self.look_at(&endpoint).await?; let lock = endpoint.lock_members().await?; let taken = async {",
        "simulation::tests::planned",
    ),
    etcd(
        "the turn is given back without proof",
        "src/downtime/mod.rs",
        "matches!(over, Over::GiveBack { .. })",
        "over != Over::NotMine",
        "simulation::tests::planned",
    ),
    etcd(
        "the turn is given back before the image is blessed",
        "src/downtime/roll.rs",
        "=> Ok(Some(until)),",
        "=> Ok(Some(until).filter(String::is_empty)),",
        "simulation::tests::planned",
    ),
    // Found by the simulated world: the orders in which masters wait for each other
    etcd(
        "two of five that lost their disks wait for each other",
        "src/etcd/change/permit.rs",
        "let is_own_and_dead = whose != Fit::Foreign && !lives;",
        "let is_own_and_dead = whose == Fit::Foreign && !lives && lives;",
        "simulation::tests::what_the_worlds",
    ),
    etcd(
        "a member restarts before the others follow another one",
        "src/etcd/care/restart.rs",
        "own.id == view.leader && successor",
        "own.id == 0 && successor",
        "simulation::tests::what_the_worlds",
    ),
    // Found by looking at every order of events among few masters
    etcd(
        "one that was added later starts 'new' like a founder",
        "src/etcd/plan/empty.rs",
        "entry.role == Role::Voter && !entry.has_run()",
        "!entry.has_run()",
        "etcd::plan",
    ),
    etcd(
        "a founder takes its entry for lost data before the others have recorded the formation",
        "src/etcd/plan/empty.rs",
        "&& view.genesis.is_none()",
        "&& view.genesis.is_some()",
        "etcd::plan",
    ),
    etcd(
        "the turn waits for a removal that waits for the turn",
        "src/downtime/facts.rs",
        "let others_only = status.phase == Phase::Waiting",
        "let others_only = status.phase == Phase::Converged",
        "simulation::tests::what_the_worlds",
    ),
    etcd(
        "a run with the turn waits for masters that wait for the turn",
        "src/downtime/facts.rs",
        "has_turn && left.iter().all(is_for_others)",
        "has_turn && left.is_empty()",
        "reconcile::apply",
    ),
    etcd(
        "the turn waits for a newcomer that waits for the turn",
        "src/etcd/change/mod.rs",
        "Due::Blocked(Code::MembersDiffer.blocked(held.hold, MEMBERS, format!(\"{why}; {}\", held.why), held.unblock))",
        "Due::Blocked(Blocked { why: format!(\"{why}; {}\", held.why), ..held })",
        "simulation::tests::what_the_worlds",
    ),
    etcd(
        "a master without a member asks only those that the manifest names",
        "src/manifest/former.rs",
        "let named = before.into_iter()",
        "let named = before.into_iter().take(0)",
        "manifest::former",
    ),
    // Counts and changes of members
    etcd("a quorum of half the voters", "src/quorum/mod.rs", "voters / 2 + 1", "voters.div_ceil(2).max(1)", "quorum::"),
    etcd(
        "a change without a majority that agrees",
        "src/quorum/membership.rs",
        "if healthy < majority {",
        "if healthy + 1 < majority {",
        "quorum::",
    ),
    etcd(
        "a cluster with a dead voter grows",
        "src/quorum/membership.rs",
        "Change::AddLearner | Change::GrowBack if healthy < voters",
        "Change::AddLearner | Change::GrowBack if healthy + 1 < voters",
        "quorum::",
    ),
    etcd(
        "a second learner beside the first",
        "src/quorum/membership.rs",
        "if learners > 0 =>",
        "if learners > 1 =>",
        "quorum::",
    ),
    etcd(
        "a removal is judged by the count before it",
        "src/quorum/membership.rs",
        "if healthy_left < quorum(left) {",
        "if healthy < quorum(left) {",
        "quorum::",
    ),
    etcd(
        "one of two voters is removed without having been signed for",
        "src/quorum/membership.rs",
        "if voters == 2 && !acknowledged.single_master_remains",
        "if voters == 1 && !acknowledged.single_master_remains",
        "quorum::",
    ),
    etcd(
        "two replacements in one generation",
        "src/quorum/membership.rs",
        "if stages > passed {",
        "if stages > passed + 1 {",
        "quorum::",
    ),
    etcd(
        "four masters without an acknowledgement that lasts",
        "src/quorum/policy.rs",
        "Some(last) if generation <= last =>",
        "Some(last) if generation >= last =>",
        "quorum::",
    ),
    // The rule over the member list
    etcd(
        "a master removes a listed one",
        "src/etcd/change/permit.rs",
        "Fit::Master(name) if *name != desired.me => {\n            let why",
        "Fit::Master(name) if *name == desired.me => {\n            let why",
        "etcd::",
    ),
    etcd(
        "a living vote is given up before the newcomer has one",
        "src/etcd/change/permit.rs",
        ".filter(|_| lives && whose == Fit::Foreign)",
        ".filter(|_| !lives && whose == Fit::Foreign)",
        "etcd::",
    ),
    etcd(
        "an older manifest changes the members",
        "src/etcd/change/permit.rs",
        "Some(newest) if newest > own =>",
        "Some(newest) if newest < own =>",
        "etcd::",
    ),
    etcd(
        "a learner gets its vote far behind",
        "src/etcd/change/watch.rs",
        "pub const LAG_ENTRIES: u64 = 100;",
        "pub const LAG_ENTRIES: u64 = 100_000;",
        "etcd::",
    ),
    etcd(
        "leadership goes to a learner",
        "src/etcd/change/permit.rs",
        "listed.id != leader.id\n            && listed.role == Role::Voter",
        "listed.id != leader.id\n            && listed.role == Role::Learner",
        "etcd::",
    ),
    etcd(
        "an entry that changed meanwhile is removed all the same",
        "src/etcd/change/permit.rs",
        "Some(listed) if (&listed.name, &listed.peer_urls) != (&entry.name, &entry.peer_urls) => {",
        "Some(listed) if listed.name != entry.name && listed.peer_urls != entry.peer_urls => {",
        "etcd::",
    ),
    etcd(
        "a learner that moves again is put out",
        "src/etcd/change/permit.rs",
        "copied() > *applied",
        "copied() < *applied",
        "etcd::",
    ),
    // The first formation
    etcd(
        "the leader commits with one consent missing",
        "src/etcd/genesis/machine.rs",
        "[] => Move::Persist(Marker::Committed { round }),",
        "[] | [_] => Move::Persist(Marker::Committed { round }),",
        "etcd::genesis",
    ),
    etcd(
        "a peer that committed any round counts as having committed this one",
        "src/etcd/genesis/machine.rs",
        "find(|peer| committed_round(&peer.held) == Some(round))",
        "find(|peer| committed_round(&peer.held).is_some())",
        "etcd::genesis",
    ),
    etcd(
        "a commitment is believed by its leader's word alone",
        "src/etcd/genesis/machine.rs",
        "return if on.is_empty() { Move::Persist(marker) } else { Move::Wait { on } };",
        "return if on.len() < 2 { Move::Persist(marker) } else { Move::Wait { on } };",
        "etcd::genesis",
    ),
    etcd(
        "silence counts as consent",
        "src/etcd/genesis/machine.rs",
        "Some(Heard::Silent { why }) => drop(on.insert(name.clone(), why.clone())),",
        "Some(Heard::Silent { .. }) => {}",
        "etcd::genesis",
    ),
    etcd(
        "a master with data takes part in the formation",
        "src/etcd/genesis/machine.rs",
        "DataDirectory::HasWal => Some(\"holds data\".to_owned()),",
        "DataDirectory::HasWal => None,",
        "etcd::genesis",
    ),
    etcd(
        "a second round replaces the one that is prepared for",
        "src/etcd/genesis/machine.rs",
        "refuse(\"this master is prepared for another bootstrap round\")",
        "Answer::Persist(Marker::Prepared { round: request.round.clone() })",
        "etcd::genesis",
    ),
    etcd(
        "masters of another manifest form together",
        "src/etcd/genesis/machine.rs",
        "if peer.digest != desired.digest {",
        "if peer.digest == Digest::of(b\"\") {",
        "etcd::genesis",
    ),
    etcd(
        "masters of a later generation form beside living data",
        "src/etcd/marker/formers.rs",
        "Formers::NotSeen if generation == FIRST => Vouch::Same,",
        "Formers::NotSeen if generation >= FIRST => Vouch::Same,",
        "etcd::",
    ),
    // What a disk proves
    etcd(
        "a log one entry short of its mark is taken for whole",
        "src/etcd/local/highwater/mod.rs",
        "(log.last < mark.applied ||",
        "(log.last + 1 < mark.applied ||",
        "etcd::local::highwater",
    ),
    etcd(
        "data from which the etcd of a new image panics is given up",
        "src/etcd/plan/replaced.rs",
        "seen.room.is_ok() && seen.programs.own == seen.programs.ran",
        "seen.room.is_ok()",
        "etcd::plan::tests::trouble",
    ),
    etcd(
        "a recovery is begun after its end",
        "src/etcd/recovery/begin.rs",
        "if recovery.now >= order.expires_at {",
        "if recovery.now <= order.expires_at {",
        "etcd::recovery",
    ),
    etcd(
        "a cluster whose majority runs is given up",
        "src/etcd/recovery/begin.rs",
        "(up >= quorum(voters)).then(|| {",
        "(up > quorum(voters)).then(|| {",
        "etcd::",
    ),
    // Trust
    etcd(
        "the generation before is accepted again",
        "src/trust/rollback.rs",
        "if generation < highest.generation {",
        "if generation.0 + 1 < highest.generation.0 {",
        "trust::",
    ),
    etcd(
        "the same generation with other content",
        "src/trust/rollback.rs",
        "if offered.digest == highest.digest {",
        "if offered.digest != highest.digest {",
        "trust::",
    ),
    etcd(
        "a version of the trust is skipped",
        "src/trust/rotation.rs",
        "if next.version != current.version + 1 {",
        "if next.version == current.version {",
        "trust::",
    ),
    etcd(
        "the high-water mark is written after the switch",
        "src/trust/store.rs",
        "    durable::replace(&paths.ratchet(), serde_json::json!(file).to_string().as_bytes(), 0o644, None)?;\n    \
         Ok(durable::switch(&paths.manifests().join(\"current\"), Path::new(&name))?)",
        "    durable::switch(&paths.manifests().join(\"current\"), Path::new(&name))?;\n    \
         Ok(durable::replace(&paths.ratchet(), serde_json::json!(file).to_string().as_bytes(), 0o644, None)?)",
        "manifest::intake",
    ),
    etcd(
        "a trust file is in place before its signature",
        "src/trust/host.rs",
        "    durable::replace(&beside(&file), signature.as_bytes(), 0o644, None)?;\n    \
         durable::replace(&file, content, 0o644, None)",
        "    durable::replace(&file, content, 0o644, None)?;\n    \
         durable::replace(&beside(&file), signature.as_bytes(), 0o644, None)",
        "manifest::intake",
    ),
    etcd(
        "a manifest goes back to the genesis of a cluster that exists",
        "src/manifest/succession.rs",
        "(EtcdPhase::Recovery(recovery), EtcdPhase::Genesis) => {",
        "(EtcdPhase::Recovery(recovery), EtcdPhase::Genesis) if recovery.lost == 0 => {",
        "manifest::succession",
    ),
    // The virtual router
    vrrp(
        "the lease outlives the Active_Down_Interval of the peers",
        "src/vrrp/machine/active.rs",
        "interval.span() * SILENT_INTERVALS - margin",
        "interval.span() * SILENT_INTERVALS + margin",
        "machine",
    ),
    vrrp(
        "a lease begins anew although nothing was sent",
        "src/vrrp/machine/unsent.rs",
        "self.actions.retain(|action| !matches!(action, Action::ExtendLease { .. } | Action::RenewVip));",
        "self.actions.retain(|action| !matches!(action, Action::RenewVip));",
        "machine",
    ),
    vrrp(
        "a claim is held at once",
        "src/vrrp/machine.rs",
        "(from == State::Backup).then(",
        "(from == State::Initialize).then(",
        "machine::explored",
    ),
    vrrp(
        "a claim with another priority is held when the former one would have been",
        "src/vrrp/machine/settling.rs",
        "&& is_news",
        "&& !is_news",
        "machine::tests",
    ),
    vrrp(
        "a claim stands for no time",
        "src/vrrp/machine.rs",
        "until: now.after(self.rules.settling)",
        "until: now",
        "machine::explored",
    ),
    vrrp(
        "who loses its claim goes on",
        "src/vrrp/machine/settling.rs",
        "matches!(self.phase, Phase::Active { claimed: Some(_), .. })",
        "matches!(self.phase, Phase::Active { claimed: None, .. })",
        "machine::explored",
    ),
    vrrp(
        "an Active that overslept four intervals goes on",
        "src/vrrp/machine.rs",
        "if now.since(sent) <= carried.span() * SILENT_INTERVALS {",
        "if now.since(sent) <= carried.span() * 4 {",
        "machine::explored",
    ),
    vrrp(
        "a late Active sends before it listens",
        "src/vrrp/machine.rs",
        "if now.since(sent) <= carried.span() * SILENT_INTERVALS {",
        "if now.since(sent) <= carried.span() * SILENT_INTERVALS * 2 {",
        "machine",
    ),
    vrrp(
        "of two equals the smaller address wins",
        "src/vrrp/machine/active.rs",
        "heard.source > own)",
        "heard.source < own)",
        "machine",
    ),
    vrrp(
        "an Active that overslept says first how healthy it is",
        "src/vrrp/machine.rs",
        "pub fn handle_health(&mut self, health: Health, now: Time) {\n        self.demote_if_late(now);",
        "pub fn handle_health(&mut self, health: Health, now: Time) {",
        "machine",
    ),
    vrrp(
        "a Backup that slept takes over without listening",
        "src/vrrp/machine.rs",
        "if now.since(down) > interval.span() {",
        "if now.since(down) > interval.span() * 1000 {",
        "machine",
    ),
    vrrp(
        "a Backup gives way to a lower priority",
        "src/vrrp/machine/backup.rs",
        "if priority >= own {",
        "if priority <= own {",
        "machine",
    ),
    vrrp(
        "no skew: all Backups wake at once",
        "src/vrrp/machine/backup.rs",
        "interval.span() * SILENT_INTERVALS + self.skew(interval)",
        "interval.span() * SILENT_INTERVALS",
        "machine",
    ),
    vrrp(
        "the sender's interval is believed at its first word",
        "src/vrrp/machine/interval.rs",
        "let kept = claim.times >= AGREEING && now.since(claim.first) >= own.span() * 2;",
        "let kept = claim.times >= 1 || now.since(claim.first) >= own.span() * 2;",
        "machine",
    ),
    vrrp(
        "an ordered stop says nothing",
        "src/vrrp/machine.rs",
        "self.actions.push_back(Action::SendAdvert { priority: RESIGNING });\n        }\n        self.leave(Reason::Stopped);",
        "}\n        self.leave(Reason::Stopped);",
        "machine",
    ),
    vrrp(
        "a forged resignation is heeded again and again",
        "src/vrrp/machine/doubt.rs",
        "&& now < *until",
        "&& now > *until",
        "machine",
    ),
    vrrp(
        "an unhealthy Active among failing others stays alone for ever",
        "src/vrrp/machine/company.rs",
        "if company.lonely <= ALONE_AFTER {",
        "if company.lonely < u8::MAX {",
        "machine",
    ),
    // Files that outlive a power cut
    Mutant {
        name: "a file is renamed into place before it is on the disk",
        file: "src/base/durable.rs",
        text: "    call(|| file.sync_all()).map_err(failed(\"sync\", &new))?;\n",
        becomes: "",
        package: "quorate-base",
        tests: "durable",
    },
    Mutant {
        name: "a link is followed on the way to a file of others",
        file: "src/base/untrusted.rs",
        text: "if kind(&status) == SFlag::S_IFLNK {\n                return Err(ReadError::Link(path));",
        becomes: "if kind(&status) == SFlag::S_IFSOCK {\n                return Err(ReadError::Link(path));",
        package: "quorate-base",
        tests: "untrusted",
    },
];
