//! Takes a dead master's pods out of their Services, for `spec.api.withdrawPods`. Only the VIP's holder acts.
//!
//! It may use the folders `intake` and `reconcile`.

pub mod facts;

use crate::api_client::{Api, JSON_PATCH, Request, STRATEGIC};
use crate::intake;
use crate::reconcile::observe;
use anyhow::{Context as _, Result};
use facts::Evidence;
use futures_util::future::{join_all, try_join};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{clock, sayln, warnln};
use quorate_model::kubernetes::withdrawal::{List, Service, Slice, plan};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::api::port;
use quorate_vrrp::machine::{State, VoteView};
use quorate_vrrp::state::ObservedState;
use reqwest::{Method, StatusCode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// A name in every API server's certificate, which may lack a new address.
const SERVER_NAME: &str = "kubernetes.default.svc";
const READ_LIMIT: Duration = Duration::from_secs(10);
/// The verdict is checked before each write, and must still be fresh when that takes effect.
const WRITE_LIMIT: Duration = Duration::from_secs(2);
/// The time between two looks at the VRRP daemon's state, and the limit of one connection attempt.
const PERIOD: Duration = Duration::from_millis(250);
/// The pause when all hosts answer, or no pod is left to withdraw.
const REST: Duration = Duration::from_secs(5);
/// By this time after a master was lost, Kubernetes has marked its pods itself.
const GIVE_UP: Duration = Duration::from_secs(90);
/// The daemon writes its state every two seconds.
const STALE: jiff::SignedDuration = jiff::SignedDuration::from_secs(4);

/// Watches for as long as the process runs.
pub async fn watch(paths: &Paths) -> Infallible {
    let (mut last, mut again, mut evidence) = (None, None, Evidence::default());
    loop {
        sleep(PERIOD).await;
        let view = holder_view(paths);
        let silent = view.as_ref().map(|view| view.silent.clone());
        if silent == last && again.is_none_or(|at| Instant::now() < at) {
            continue;
        }
        (last, again) = (silent, None);
        evidence.begin_again(&view.clone().unwrap_or_default());
        // A new holder begins at once: its predecessor shows as silent only a second or two later.
        let Some(view) = view else { continue };
        let is_open = match asking_manifest(paths) {
            Some(manifest) => examine(paths, &manifest, view, &mut evidence).await,
            None => false,
        };
        // A host whose daemon is stopped can still lose its power.
        again = is_open.then(|| Instant::now() + REST);
    }
}

/// Returns the manifest in force, if it asks for withdrawals.
fn asking_manifest(paths: &Paths) -> Option<Manifest> {
    let in_force = intake::in_force(paths).inspect_err(|error| warnln!("cannot withdraw pods: {}", chain(error)));
    Some(in_force.ok()??.manifest.get().clone()).filter(|it| it.api.as_ref().is_some_and(|api| api.withdraw_pods))
}

/// Returns the daemon's view of the voters, if it holds the VIP.
fn holder_view(paths: &Paths) -> Option<VoteView> {
    let ObservedState::Present(state) = observe::state(&paths.vrrpd_state()) else { return None };
    let is_fresh = clock::now().duration_since(state.updated).abs() < STALE;
    state.routers.into_iter().next().filter(|router| is_fresh && router.state == State::Active)?.vote
}

/// Tries the other hosts until all answer, and withdraws the pods of dead ones. Returns whether to do so again later.
async fn examine(paths: &Paths, manifest: &Manifest, mut view: VoteView, evidence: &mut Evidence) -> bool {
    let start = Instant::now();
    let (mut next_round, mut last_error) = (start, String::new());
    while start.elapsed() < GIVE_UP {
        let end = Instant::now() + PERIOD;
        let peers = (0..).zip(&manifest.voters).filter(|(rank, _)| *rank != view.rank);
        let targets: Vec<_> =
            peers.filter_map(|(rank, it)| Some((rank, (it.address, evidence.next_port(rank)?)))).collect();
        if targets.is_empty() {
            return !view.silent.is_empty();
        }
        for (rank, is_silent) in
            join_all(targets.iter().map(async |(rank, to)| (*rank, is_silent((*to).into()).await))).await
        {
            evidence.attempted(rank, is_silent);
        }
        sleep_until(end).await;
        let Some(now) = holder_view(paths) else { return false };
        evidence.follow(&std::mem::replace(&mut view, now), &view);
        if evidence.dead(&view, manifest.voters.len()).is_empty() || Instant::now() < next_round {
            continue;
        }
        if asking_manifest(paths).is_none_or(|it| it.digest != manifest.digest) {
            return true;
        }
        match withdraw(paths, manifest, &view, evidence).await.map_err(|error| format!("{error:#}")) {
            Ok(true) => {}
            Ok(false) => next_round = Instant::now() + REST,
            Err(error) if error == last_error => next_round = Instant::now() + PERIOD * 2,
            Err(error) => {
                warnln!("cannot withdraw a dead master's pods yet: {error}");
                last_error = error;
            }
        }
    }
    false
}

/// Returns whether the host neither accepts nor refuses a connection. A local error is no evidence.
async fn is_silent(address: SocketAddr) -> bool {
    match timeout(PERIOD, TcpStream::connect(address)).await {
        Ok(result) => result.is_err_and(|error| error.kind() == ErrorKind::HostUnreachable),
        Err(_) => true,
    }
}

/// Returns none if there is no such object.
async fn get<T: DeserializeOwned>(api: &Api, path: &str) -> Result<Option<T>> {
    let request = Request { method: Method::GET, path, media_type: "application/json", body: None, limit: READ_LIMIT };
    let answer = api.send(&request).await?;
    Ok((answer.status != StatusCode::NOT_FOUND).then(|| answer.json()).transpose()?)
}

/// Sends a patch. Returns false if the object has changed or is gone.
async fn write(api: &Api, path: &str, media_type: &str, patch: &Value) -> Result<bool> {
    let path = &format!("{path}?timeout={}s", WRITE_LIMIT.as_secs());
    let request = Request { method: Method::PATCH, path, media_type, body: Some(patch), limit: WRITE_LIMIT };
    let answer = api.send(&request).await?;
    if matches!(answer.status, StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::UNPROCESSABLE_ENTITY) {
        return Ok(false);
    }
    Ok(answer.bytes().map(|_| true)?)
}

/// Makes one round of writes, and returns whether there was any to make.
async fn withdraw(paths: &Paths, manifest: &Manifest, view: &VoteView, evidence: &mut Evidence) -> Result<bool> {
    let voters = &manifest.voters;
    let master = |rank: u8| voters.get(usize::from(rank)).context("the VRRP daemon runs another manifest");
    let api = Api::named(paths, SocketAddr::new(master(view.rank)?.address, port(manifest)), SERVER_NAME)?;
    for rank in evidence.dead(view, voters.len()) {
        let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{}", master(rank)?.name);
        evidence.renewed(rank, get::<Value>(&api, &path).await?.unwrap_or_default()["spec"]["renewTime"].to_string());
    }
    let dead = evidence.dead(view, voters.len());
    let names: BTreeSet<_> = dead.iter().map(|rank| Ok(master(*rank)?.name.to_string())).collect::<Result<_>>()?;
    let slices = get::<List<Slice>>(&api, "/apis/discovery.k8s.io/v1/endpointslices");
    let (slices, services) = try_join(slices, get::<List<Service>>(&api, "/api/v1/services")).await?;
    let (slices, services) = slices.zip(services).context("the API lists no Services")?;
    let all = plan(&slices.items, &services.items, &names);
    let (mut marked, mut failure) = (0, None);
    'writes: for withdrawal in &all {
        let pods = withdrawal.pods.iter().map(|pod| (pod.path(), STRATEGIC, pod.patch(clock::now()), 1));
        for (path, kind, patch, count) in
            pods.chain([(withdrawal.path.clone(), JSON_PATCH, withdrawal.patch.clone(), 0)])
        {
            if holder_view(paths).is_none_or(|view| !evidence.dead(&view, voters.len()).is_superset(&dead)) {
                break 'writes;
            }
            // A webhook may stall the writes of one Service only.
            match write(&api, &path, kind, &patch).await {
                Ok(is_written) => marked += count * usize::from(is_written),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
    }
    if marked > 0 {
        sayln!("withdrew {marked} pods on {} from their Services", Vec::from_iter(names).join(" and "));
    }
    failure.map_or(Ok(marked > 0), Err)
}
