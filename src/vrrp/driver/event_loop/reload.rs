//! A configuration is taken over between two advertisements: routers that stay keep state and timers.

use super::Loop;
use crate::config::Config;
use crate::fence::Ground;
use crate::lease::Claim;
use crate::links::Links;
use crate::machine::Event;
use crate::reporter::Note;
use crate::router::Router;
use crate::time::Time;
use quorate_base::ident::Digest;

impl Loop {
    /// Runs `config` from now on. Routers that stay keep their state and timers (B4); those that go resign; new ones
    /// start.
    pub(in crate::driver) fn take_over(&mut self, config: Config, digest: Digest, now: Time) {
        let (table, probing) = self.prober.follow(&config.all_probes());
        let probing = probing.and(config.etcd_probe().map_or(Ok(()), |probe| self.prober.follow_etcd(&probe)));
        self.probes.clone_from(&config.probes);
        self.claim(Claim::Fence(Ground::of(&config)));
        // Its thread ends only with this one.
        let _ = self.firewall.send(config.firewall.clone());
        if let Err(error) = probing {
            self.notes.tell(Note::Warning(format!("a probe cannot be started: {error}")));
        }
        let mut old = std::mem::take(&mut self.routers);
        let old_links = std::mem::take(&mut self.links);
        self.links = Links::of(&config, old_links);
        for wanted in &config.routers {
            let Some(link) = self.links.find(&wanted.link) else { continue };
            let probes = table.of(wanted.probes.as_ref().unwrap_or(&config.probes));
            let at = self.routers.len();
            self.links.assign(link, wanted.vrid, at);
            match old.iter().position(|router| router.is(wanted)) {
                Some(same) => {
                    let mut router = old.swap_remove(same);
                    router.link = link;
                    let stale = router.reconfigure(wanted, self.fence, now);
                    router.handle_health(&probes, now);
                    // It may have to send from another address now, or speak another family.
                    router.handle_link(&self.links.view(link), self.links.sockets(link), now);
                    self.routers.push(router);
                    if let Some(addresses) = stale {
                        // The fence is not around them any more.
                        self.let_go(at, addresses, None);
                    }
                }
                None => {
                    let mut router = Router::new(wanted, link, self.fence);
                    if let Some(recording) = &mut self.recording {
                        router.record(recording, self.fence);
                    }
                    router.handle_health(&probes, now);
                    router.handle_link(&self.links.view(link), self.links.sockets(link), now);
                    self.routers.push(router);
                }
            }
        }
        let counters = self.routers.iter().map(|router| &router.counters).chain([&self.unassigned]).cloned().collect();
        self.watch.follow(Ground::of(&config));
        self.notes.tell(Note::Running { config, digest, counters });
        for at in 0..self.routers.len() {
            self.perform(at);
        }
        // The addresses of those that go are on the same worker's way, behind everything above.
        let stay = self.routers.len();
        for mut router in old {
            router.fenced = false;
            router.handle(Event::Stop, now);
            self.routers.push(router);
            self.perform(stay);
            self.routers.truncate(stay);
        }
    }
}
