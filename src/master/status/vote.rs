//! The pre-vote in the status document: who holds each virtual router, and which paths between masters are broken.

use quorate_base::ident::NodeName;
use quorate_vrrp::machine::Fallback;
use quorate_vrrp::state::{ObservedState, RouterState};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The voters of one virtual router, as this host's daemon sees them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VoteStatus {
    /// The router's id.
    pub router_id: u8,
    /// Its link on this host.
    pub link: String,
    /// The reason why this master follows plain VRRP, if it does.
    pub fallback: Option<Fallback>,
    /// The masters that hold its addresses.
    pub holders: Vec<NodeName>,
    /// The masters whose reports no master is known to get.
    pub silent: Vec<NodeName>,
    /// The paths that drop messages.
    pub broken: Vec<BrokenPath>,
    /// True when this master advertises bad health because its etcd member has no leader.
    pub etcd_stranded: bool,
}

/// One direction between two masters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokenPath {
    /// The sender.
    pub from: NodeName,
    /// The master that does not hear it.
    pub to: NodeName,
    /// True when reports pass, and only VRRP does not.
    pub only_vrrp: bool,
}

/// Returns the votes of all routers. `masters` are in the manifest's order.
pub(super) fn votes(state: &ObservedState, masters: &[&NodeName]) -> Vec<VoteStatus> {
    let ObservedState::Present(state) = state else { return Vec::new() };
    state.routers.iter().filter_map(|router| vote(router, masters)).collect()
}

/// Returns the only holder of `router`. This also names one that advertises from a link-local address.
pub(super) fn holder<'a>(router: &RouterState, masters: &[&'a NodeName]) -> Option<&'a NodeName> {
    let view = router.vote.as_ref().filter(|view| view.holders.len() == 1 && view.fallback.is_none())?;
    masters.get(usize::from(*view.holders.first()?)).copied().filter(|_| router.active.is_none_or(|it| it.is_ipv6()))
}

fn vote(router: &RouterState, masters: &[&NodeName]) -> Option<VoteStatus> {
    let view = router.vote.as_ref()?;
    let name = |rank: u8| masters.get(usize::from(rank)).copied().cloned();
    let names = |ranks: &BTreeSet<u8>| ranks.iter().copied().filter_map(name).collect();
    let path = |to, from, only_vrrp| Some(BrokenPath { from: name(from)?, to: name(to)?, only_vrrp });
    // A silent master may only be stopped. If no holder is heard either, this host is cut off or alone.
    let is_cut_off = view.holders.is_empty() && view.fallback.is_none();
    let lost = view.silent.iter().filter(|_| is_cut_off).map(|from| (view.rank, *from));
    let unheard = view.unheard.iter().copied().chain(lost).filter_map(|(to, from)| path(to, from, false));
    let filtered = view.miss_adverts.iter().filter_map(|to| path(*to, *view.holders.first()?, true));
    Some(VoteStatus {
        router_id: router.vrid.octet(),
        link: router.link.clone(),
        fallback: view.fallback,
        holders: names(&view.holders),
        silent: names(&view.silent),
        broken: unheard.chain(filtered).collect(),
        etcd_stranded: router.etcd_stranded,
    })
}
