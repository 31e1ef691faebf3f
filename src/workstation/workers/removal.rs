//! Drains and deletes the Nodes of workers that have left the list. A Node is deleted only when its containers have stopped
//! or its host is off.

use super::{Folder, Workers};
use crate::remote::plan::retire::removal;
use crate::remote::plan::workers::Site;
use crate::remote::plan::workers::removal::{self as plan, Host};
use crate::remote::ssh::{Connection, at_most};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::sayln;
use quorate_model::kubernetes::workers::claims::Claim;
use quorate_model::kubernetes::workers::node::WorkerNode;
use quorate_model::kubernetes::workers::{Call, Task};
use std::sync::atomic::{AtomicBool, Ordering};

impl Workers<'_> {
    /// Removes them within the limit of a roll, and drains no further one after a failed drain.
    pub(super) fn remove_departed(&self, site: &Site<'_>, folder: Folder<'_>) {
        let (nodes, unasked) = plan::by_consent(site, folder.listed_before, folder.accepts_risks);
        for WorkerNode { node, .. } in unasked {
            let why = anyhow!(
                "was a worker, and is no longer listed; to drain and delete it, add '--yes', or to keep it, run \
                 'kubectl annotate node {} quorate/worker-'",
                node.name
            );
            self.fail(&format!("node/{}", node.name), why.context(Exit::Refused));
        }
        let has_stopped = AtomicBool::new(false);
        at_most(self.limit(), &nodes, |node| {
            let removed = match node.is_ready && has_stopped.load(Ordering::Relaxed) {
                true => Err(anyhow!("is not removed, because another drain has failed").context(Exit::Waiting)),
                false => self.empty(site, node).inspect_err(|_| has_stopped.store(true, Ordering::Relaxed)),
            };
            let removed = removed.and_then(|is_ours| if is_ours { self.remove(site, node) } else { Ok(()) });
            removed.unwrap_or_else(|error| self.fail(&format!("node/{}", node.name), error));
        });
    }

    /// Drains a Node that is Ready. Returns false if another run has removed it.
    fn empty(&self, site: &Site<'_>, node: &WorkerNode) -> Result<bool> {
        if node.is_ready
            && let Some(error) = self.silence(site, node)
        {
            self.take(site, &node.name, None)?.map_or(Ok(()), |_| self.release(&node.name, true))?;
            let why =
                anyhow!("is Ready, and its kubelet cannot be stopped: {error}; repair that, or switch the host off");
            return Err(why.context(Exit::Waiting));
        }
        let claim = node.is_ready.then(|| Claim { boot: node.boot.clone(), ..Claim::default() });
        self.take(site, &node.name, claim.as_ref())?;
        if self.call::<Option<WorkerNode>>(Call::Node(node.name.clone()))?.is_none_or(|now| now.listing != node.listing)
        {
            return self.release(&node.name, true).map(|()| false);
        }
        if node.is_ready { self.renewing(site, &node.name, || self.drain(site, &node.name)) } else { Ok(true) }
    }

    fn remove(&self, site: &Site<'_>, node: &WorkerNode) -> Result<()> {
        // This also refuses to go on if the worker has been listed again meanwhile.
        self.call::<()>(Call::Mark(site.manifest.generation, Vec::new()))?;
        let (name, has_stopped) = (&node.name, self.stop(site, node));
        self.release(name, plan::uncordons(node, &has_stopped))?;
        let remedy = format!("make sure that its host is off, and run 'kubectl delete node {name}'");
        let kept = |why: String| anyhow!("is not deleted: {why}; {remedy}");
        let step = removal(node, &has_stopped).map_err(kept).context(Exit::Failed)?;
        crate::exit::retry(self.masters.wait, || self.step::<()>(&step))
            .map_err(|error| kept(error.root_cause().to_string()))
            .context(Exit::Failed)?;
        sayln!("{name}  its node is deleted");
        Ok(())
    }

    /// Returns the hosts that may be behind a departed Node. A worker may have got another address.
    fn hosts(&self, site: &Site<'_>, node: &WorkerNode) -> Vec<Connection> {
        let Some(was) = &node.listing else { return Vec::new() };
        let addresses = [was.address].into_iter().chain(site.manifest.worker(&was.name).map(|it| it.address));
        let host =
            |address| Connection { login: self.masters.login.clone(), name: was.name.clone(), address, known_as: None };
        addresses.map(host).collect()
    }

    /// Returns the first error, if none of those hosts answers.
    fn silence(&self, site: &Site<'_>, node: &WorkerNode) -> Option<crate::remote::Error> {
        let errors: Option<Vec<_>> =
            self.hosts(site, node).iter().map(|host| self.ask(host, Task::Survey).err()).collect();
        errors?.into_iter().next()
    }

    /// Stops kubelet and its containers for good. Returns false if no host answers as that Node.
    fn stop(&self, site: &Site<'_>, node: &WorkerNode) -> crate::remote::Result<bool> {
        for host in self.hosts(site, node) {
            let Ok(Some(state)) = self.ask(&host, Task::Survey) else { continue };
            let is_ours = state.manifest.as_ref().is_some_and(|(cluster, _)| *cluster == site.manifest.cluster_id);
            match plan::host_of(site, node, &state) {
                Host::Running => {
                    sayln!("{}  stop kubelet and its containers", node.name);
                    host.retire_node()?;
                }
                Host::Stopped => {}
                Host::Other => continue,
            }
            if is_ours && let Err(error) = self.send(&host, None) {
                quorate_base::not_done!("{} keeps its old manifest and SSH keys: {error:#}", node.name);
            }
            return Ok(true);
        }
        Ok(false)
    }
}
