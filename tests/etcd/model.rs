//! The model of etcd that the simulated world stands on (`tests/kit/etcd`), held against the real one: the same
//! requests to both, the same answers, ids and lists.

use crate::genesis::{converge, hosts};
use crate::host::{Host, PATIENCE};
use crate::world::{NEWEST, World, address, name, with_etcd};
use crate::writer::client;
use etcd_client::{Client, MemberAddOptions};
use quorate_etcd::marker::round::Round;
use quorate_etcd::{client_url, peer_url};
use quorate_testkit::etcd::{Error, Etcd, Id, Start, member_id};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A request to both; a master stands for its member.
#[derive(Debug, Clone, Copy)]
enum Asked {
    AddLearner(u8),
    AddVoter(u8),
    Promote(u8),
    Remove(u8),
    RemoveUnknown,
}

/// Name, peer URL, whether it has run, whether it learns.
type Line = (String, String, bool, bool);

/// Both, with the members of each by master.
struct Both {
    real: Client,
    model: Etcd,
    ids: BTreeMap<u8, (Id, Id)>,
    /// The second of the last addition.
    added: u64,
}

impl Both {
    async fn ask(&mut self, asked: Asked) -> Result<(), String> {
        // Long after the last change of any link, as far as the model is concerned.
        self.model.now += 60_000;
        let ids = |master: &u8| self.ids.get(master).copied().unwrap_or((7, 7));
        let (real, model) = match &asked {
            Asked::AddLearner(master) | Asked::AddVoter(master) => {
                let (url, learns) = (peer_url(address(*master)), matches!(asked, Asked::AddLearner(_)));
                let options = if learns { MemberAddOptions::new().with_is_learner() } else { MemberAddOptions::new() };
                // An id is made of the URL and the second: within one, the same URL is refused for its id.
                while unix_s() <= self.added {
                    sleep(Duration::from_millis(50)).await;
                }
                let before = unix_s();
                let real = self.real.member_add([url.as_str()], Some(options)).await;
                self.added = unix_s();
                let model = self.model.add(0, &url, learns, before);
                if let (Ok(real), Ok(model)) = (&real, &model) {
                    let real = real.member().unwrap().id();
                    let seconds = before..=unix_s();
                    let made = seconds.into_iter().any(|second| member_id(&url, "", Some(second)) == real);
                    assert!(made, "{real:x} is not made of '{url}' and the time");
                    self.ids.insert(*master, (real, *model));
                }
                (real.map(drop), model.map(drop))
            }
            Asked::Promote(master) => {
                let (real, model) = ids(master);
                (self.real.member_promote(real).await.map(drop), self.model.promote(0, model))
            }
            Asked::Remove(master) => {
                let (real, model) = ids(master);
                (self.real.member_remove(real).await.map(drop), self.model.remove_member(0, model))
            }
            Asked::RemoveUnknown => (self.real.member_remove(7).await.map(drop), self.model.remove_member(0, 7)),
        };
        let real = real.map_err(|error| match error {
            etcd_client::Error::GRpcStatus(status) => status.message().to_owned(),
            error => error.to_string(),
        });
        let model = model.map_err(|error| match error {
            Error::Refused(words) => words.to_owned(),
            error => format!("{error:?}"),
        });
        assert_eq!(real, model, "{asked:?}: etcd on the left, the model on the right");
        assert_eq!(self.real_list().await, self.model_list(), "after {asked:?}");
        real
    }

    async fn real_list(&mut self) -> Vec<Line> {
        let list = self.real.member_list().await.unwrap();
        let line = |it: &etcd_client::Member| {
            (it.name().to_owned(), it.peer_urls()[0].clone(), !it.client_urls().is_empty(), it.is_learner())
        };
        let mut list: Vec<Line> = list.members().iter().map(line).collect();
        list.sort();
        list
    }

    fn model_list(&self) -> Vec<Line> {
        let (_, state) = self.model.shown(0).unwrap();
        let line = |it: &quorate_testkit::etcd::Member| {
            (it.name.clone(), it.peer_url.clone(), it.client_url.is_some(), it.learns)
        };
        let mut list: Vec<Line> = state.members.values().map(line).collect();
        list.sort();
        list
    }
}

fn unix_s() -> u64 {
    std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// Forms the same cluster in the model: the ids have to come out the same.
async fn both(world: &World, hosts: &mut [Host]) -> Both {
    let view = hosts[0].view().await;
    let desired = hosts[0].desired.clone();
    let round = Round { cluster: desired.cluster, members: desired.members.clone(), nonce: view.genesis.unwrap() };
    let members: Vec<_> = round.members.iter().map(|(name, at)| (name.to_string(), peer_url(*at))).collect();
    let mut model = Etcd::default();
    for (host, (name, at)) in round.members.iter().enumerate() {
        model.host(name.as_str(), &peer_url(*at), &client_url(*at));
        let start = Start::New { token: round.token(), members: members.clone() };
        assert_eq!(model.start(host, &start), Ok(()));
    }
    let status = model.status(0).unwrap();
    assert_eq!(status.cluster, view.cluster, "the id of the cluster");
    let (_, state) = model.shown(0).unwrap();
    let ids: Vec<Id> = state.members.keys().copied().collect();
    assert_eq!(ids, view.members.iter().map(|member| member.id).collect::<Vec<_>>(), "the ids of the members");
    let of = |master: u8| state.members.values().find(|it| it.name == name(master).as_str()).unwrap().id;
    let ids = (1..=3).map(|master| (master, (of(master), of(master)))).collect();
    Both { real: client(world, 1).await, model, ids, added: unix_s() }
}

#[test]
fn the_model_of_etcd_answers_as_etcd_does() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let mut both = both(&world, &mut hosts).await;
        // etcd counts a link only after five seconds (fault 16): until then it refuses what it allows afterwards.
        let until = Instant::now() + PATIENCE;
        while both
            .real
            .member_add([peer_url(address(9))], Some(MemberAddOptions::new().with_is_learner()))
            .await
            .is_err()
        {
            assert!(Instant::now() < until, "the links never count");
            sleep(Duration::from_millis(500)).await;
        }
        let list = both.real.member_list().await.unwrap();
        let trial = list.members().iter().find(|member| member.is_learner()).unwrap().id();
        both.real.member_remove(trial).await.unwrap();

        use Asked::{AddLearner, AddVoter, Promote, Remove, RemoveUnknown};
        let mut refused = Vec::new();
        for asked in [
            RemoveUnknown,
            Promote(2),
            AddLearner(2),
            AddLearner(4),
            AddLearner(5),
            AddLearner(4),
            Promote(4),
            Remove(4),
            Promote(4),
            Remove(4),
        ] {
            refused.extend(both.ask(asked).await.err());
        }
        assert!(refused.len() >= 7, "{refused:?}");
        // A dead voter: nothing is added beside it, no living one goes, and it goes itself.
        hosts[2].kill_etcd();
        both.model.kill(2);
        let until = Instant::now() + PATIENCE;
        while client(&world, 1).await.status().await.unwrap().leader() == 0 {
            assert!(Instant::now() < until, "no leader");
            sleep(Duration::from_millis(100)).await;
        }
        for asked in [AddLearner(4), AddVoter(4), Remove(2), Remove(3), AddLearner(4), Remove(4)] {
            let _same = both.ask(asked).await;
        }
    });
}
