//! The questions of `quorate etcd`: every listed member at its own endpoint, with this master's certificate, beginning
//! at its own member. Changes nothing.

use crate::LocalStatus;
use crate::client::{ClientError, Endpoint, poll};
use crate::cluster::claim::Claimed;
use crate::cluster::compare::Comparison;
use crate::cluster::condition::{MemberReport, judge, unhealthy};
use crate::cluster::list::Listed;
use crate::cluster::{Condition, compare};
use crate::observe::read_material;
use crate::service::material::TlsCredentials;
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use quorate_model::reboot_lock::LockState;
use std::net::IpAddr;

/// The reason why nothing can be asked.
#[derive(Debug, thiserror::Error)]
pub enum InspectError {
    /// etcd's authentication refuses this master.
    #[error("etcd's authentication is enabled; 'quorate status' shows how to disable it")]
    Denied,
    /// No usable key and certificate.
    #[error("this host has no key material of a master: {why}; run this on a master, as root")]
    Material {
        /// The fault, in words.
        why: String,
    },
    /// The member on this host does not answer.
    #[error("this master's own member does not answer; 'quorate status' says what it waits for")]
    Silent(#[source] ClientError),
    /// A member that was named is not listed.
    #[error("no member is called '{0}'; 'quorate etcd members' lists them")]
    NoMember(String),
}

/// One member as it was found.
#[derive(Debug, Clone)]
pub struct Found {
    /// Its entry.
    pub listed: Listed,
    /// The condition that it is in.
    pub condition: Condition,
    /// The status that it gives of itself, if it answers.
    pub status: Option<LocalStatus>,
    /// True when it is up to date, whatever alarms it has.
    pub current: bool,
}

/// The cluster as this master's member lists it.
#[derive(Debug, Clone)]
pub struct Look {
    /// The etcd cluster id.
    pub cluster: u64,
    /// The leader that a quorum read named, or why there was no such read.
    pub leader: Result<u64, String>,
    /// The master at work on its own member; free when no member reads with quorum.
    pub claimed: Claimed,
    /// The reboot lock; free likewise.
    pub turn: LockState,
    /// The members.
    pub members: Vec<Found>,
}

/// This master's own member, and the key material to ask it with.
#[derive(Debug)]
pub struct Inspector {
    /// This master, by its certificate.
    pub me: NodeName,
    /// Its member's endpoint.
    pub own: Endpoint,
    material: TlsCredentials,
}

impl Inspector {
    /// Opens this master's own member; the certificate says which it is.
    ///
    /// # Errors
    /// No key material, or no answer.
    pub async fn open(paths: &Paths) -> Result<Self, InspectError> {
        let material = read_material(paths).map_err(|why| InspectError::Material { why })?;
        let (me, address): (NodeName, IpAddr) = material
            .issued_to()
            .ok_or_else(|| InspectError::Material { why: "its certificate names no master".into() })?;
        let own = Endpoint::open(&me, address, &material).await.map_err(InspectError::Silent)?;
        Ok(Self { me, own, material })
    }

    /// Asks all members how they are, at once.
    ///
    /// # Errors
    /// This master's own member does not answer.
    pub async fn look(&self) -> Result<Look, InspectError> {
        let view = self.own.view().await;
        let (cluster, listed) = match &view {
            Ok(view) => (view.cluster, view.members.clone()),
            Err(error) if error.is_denial() => return Err(InspectError::Denied),
            Err(_) => {
                let status = self.own.status().await.map_err(InspectError::Silent)?;
                (status.cluster, self.own.members().await.map_err(InspectError::Silent)?)
            }
        };
        let asked = listed.into_iter().map(|listed| async {
            let answer: Result<MemberReport, String> = match poll::endpoint_of(&listed) {
                None => Err("it has never started".into()),
                Some((name, address)) => poll::ask_at(&name, address, &self.material)
                    .await
                    .map(|(_, answer)| answer)
                    .map_err(|error| error.to_string()),
            };
            let condition = match &view {
                Ok(view) => view
                    .member(listed.id)
                    .map_or_else(|| unhealthy("it is not listed"), |entry| judge(Some((view, entry)), &answer)),
                Err(_) => judge(None, &answer),
            };
            Found {
                condition,
                current: answer.as_ref().is_ok_and(MemberReport::is_current),
                status: answer.ok().map(|answer| answer.status),
                listed,
            }
        });
        let members = join_all(asked).await;
        let leader = view.as_ref().map(|view| view.leader).map_err(ToString::to_string);
        let (claimed, turn) = view.map_or((Claimed::Free, LockState::Free), |view| (view.claimed, view.turn));
        Ok(Look { cluster, leader, claimed, turn, members })
    }

    /// Returns the endpoint of a listed member.
    ///
    /// # Errors
    /// It has never started, or does not answer.
    pub async fn at(&self, listed: &Listed) -> Result<Endpoint, String> {
        let (name, address) = poll::endpoint_of(listed).ok_or("it has never started")?;
        Endpoint::open(&name, address, &self.material).await.map_err(|error| error.to_string())
    }

    /// Returns the hash of every member at one revision, which all that answer have, and what they say together.
    ///
    /// # Errors
    /// This master's own member does not answer.
    pub async fn hashes(&self) -> Result<Hashes, InspectError> {
        let look = self.look().await?;
        let opened = join_all(look.members.iter().map(|found| async {
            let endpoint = self.at(&found.listed).await?;
            let revision = endpoint.revision().await.map_err(|error| error.to_string())?;
            Ok::<_, String>((endpoint, revision))
        }))
        .await;
        let revision = opened.iter().filter_map(|it| Some(it.as_ref().ok()?.1)).min().unwrap_or_default();
        // One after the other: a member applies no writes while it hashes.
        let mut told = Vec::new();
        for (found, opened) in look.members.iter().zip(opened) {
            let hash = match opened {
                Ok((endpoint, _)) => endpoint.hash_at(revision).await.map_err(|error| error.to_string()),
                Err(why) => Err(why),
            };
            told.push((found.listed.name.clone(), hash));
        }
        let verdict = compare::compare(&told);
        Ok(Hashes { revision, told, verdict })
    }
}

/// The hashes that the members gave of their data.
#[derive(Debug)]
pub struct Hashes {
    /// At which revision.
    pub revision: i64,
    /// By member.
    pub told: Vec<(String, Result<compare::Hash, String>)>,
    /// The result of comparing them.
    pub verdict: Comparison,
}
