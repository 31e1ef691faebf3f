"""One run: start set-ups and clients, cause a fault, and observe until the clients have recovered."""

import random
import time

from clients import Clients
from lab import HOLDER, drop, leads, run, until
from setups import Quorate


class Trials:
    def __init__(self, lab):
        self.lab = lab
        # quorate's daemons stay while they do not move the VIP, which saves waiting for the end of their damping.
        self.kept = None

    def start(self, setups, fault):
        if self.kept and (self.kept not in setups or fault.after_takeover):
            self.kept.stop()
            self.kept = None
        for setup in setups:
            if fault.after_takeover and isinstance(setup, Quorate):
                setup.start_with_takeover()
            elif setup is not self.kept:
                setup.start()
        self.kept = None
        run("ip", "neighbour", "flush", "dev", "switch")

    def prepare(self, crowds, fault):
        for clients in crowds:
            clients.start()
        until("the clients", lambda: all(clients.are_served(0, 0) for clients in crowds))
        for clients in crowds:
            if type(clients.setup) is Quorate:
                time.sleep(max(0, clients.setup.held_since + fault.held_s - time.time()))
        until("etcd's leader", lambda: leads(fault.etcd_leader))
        # The Backups learn of clients within a second. The fault falls anywhere in the probes' interval.
        time.sleep(1.1 + random.uniform(0, 0.3))
        for clients in crowds:
            if self.lab.holders(clients.setup.address) != [HOLDER] or clients.read()["lost"]:
                raise RuntimeError(f"{clients.setup.name} failed before the fault; is the machine busy?")
            clients.look()

    def measure(self, setups, crowd, fault, folder, patience_s):
        """Return the figures of each set-up, and leave the logs in the folder."""
        folder.mkdir()
        self.start(setups, fault)
        crowds = [Clients(self.lab, setup, crowd, folder) for setup in setups]
        self.prepare(crowds, fault)
        offsets = {log: log.stat().st_size for log in self.lab.logs.glob("*.log")}
        start = time.time()
        fault.strike(self.lab, crowds[0])
        if fault.seconds:
            observe(crowds, fault.seconds, lambda _: False, 0)
            drop([])
            crowds[0].stop("listers")
        since, watches_since = time.time(), start if fault.ends_watches else 0
        calm_s = 2 if fault.seconds or crowd.leaders else 0.5
        observe(crowds, patience_s, lambda clients: clients.are_served(since + 0.5, watches_since), calm_s)
        end = time.time()
        results = [{"setup": it.setup.name, "start": start, **it.figures(start, end, watches_since)} for it in crowds]
        for log, offset in offsets.items():
            if written := log.read_bytes()[offset:]:
                (folder / log.name).write_bytes(written)
        for clients in crowds:
            clients.stop()
        self.lab.heal()
        for setup, result in zip(setups, results):
            if isinstance(setup, Quorate) and not result["moves"] and self.lab.holders(setup.address) == [HOLDER]:
                self.kept = setup
            else:
                setup.stop()
        return results


def observe(crowds, limit_s, is_well, calm_s):
    """Sample the VIPs until all clients have been well for calm_s, or until the limit."""
    start = troubled = time.time()
    while (now := time.time()) < start + limit_s:
        for clients in crowds:
            clients.look()
        if not all(map(is_well, crowds)):
            troubled = now
        elif now > troubled + calm_s:
            return
        time.sleep(0.05)
