"""The clients of one set-up during one run, and what they saw."""

import time
from collections import Counter, defaultdict
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from lab import spawn, until

# The number of informers that the swarm runs for each node.
INFORMERS = 6


@dataclass
class Crowd:
    nodes: int
    hosts: int
    leaders: int = 0
    # One for each of HAProxy's backends.
    writers: int = 3
    write_every_ms: int = 200
    listers: int = 0


class Clients:
    def __init__(self, lab, setup, crowd, folder):
        self.lab, self.setup, self.crowd, self.folder = lab, setup, crowd, folder
        self.processes, self.offsets = {}, {}
        # The times of events, by kind and subject.
        self.times = defaultdict(lambda: defaultdict(list))
        # The start of each informer's open watch.
        self.watches = {}
        # Samples of the time, the number of holders, and the VIP's MAC in the clients' ARP table.
        self.views = []

    def spawn(self, role, count, ramp_s=0, nice=0):
        words = [self.lab.programs["swarm"], f"-server=https://{self.setup.address}:{self.setup.port}", "-pki=/run",
                 f"-n={count}", f"-hosts={self.crowd.hosts}", f"-ramp={ramp_s}s",
                 f"-every={self.crowd.write_every_ms}ms"]
        events = self.folder / f"{self.setup.name}-{role}.events"
        self.processes[role] = spawn([*words, role], events.with_suffix(".log"), nice, events)
        self.offsets[events] = 0

    def start(self):
        # Writers and leaders are preferred, so that their gaps are the server's and not their own.
        self.spawn("writers", self.crowd.writers, 0.1, nice=-10)
        until("the writers", lambda: len(self.read()["written"]) == self.crowd.writers)
        if self.crowd.leaders:
            self.spawn("leaders", self.crowd.leaders, 2, nice=-10)
        # 300 nodes start in 10 s, which spreads their renewals evenly.
        self.spawn("nodes", self.crowd.nodes, self.crowd.nodes / 30)

    def stop(self, *roles):
        for role in roles or list(self.processes):
            if process := self.processes.pop(role, None):
                if process.poll() is not None:
                    raise RuntimeError(f"the {role} ended early; see '{self.folder}'")
                process.kill()
                process.wait()

    def read(self):
        for path, offset in self.offsets.items():
            with open(path, "rb") as file:
                file.seek(offset)
                lines = file.read().split(b"\n")[:-1]
            for line in lines:
                self.offsets[path] += len(line) + 1
                at, kind, subject, _cause = line.decode().split(" ", 3)
                self.times[kind][subject].append(float(at))
                if kind == "watching":
                    self.watches[subject] = float(at)
                elif kind == "watch-ended":
                    self.watches.pop(subject, None)
        return self.times

    def look(self):
        entries = (line.split() for line in Path("/proc/self/net/arp").read_text().splitlines())
        mac = next((entry[3] for entry in entries if entry[0] == self.setup.address and entry[2] != "0x0"), None)
        self.views.append((time.time(), len(self.lab.holders(self.setup.address)), mac))

    def all_watch(self, since):
        return sum(at > since for at in self.watches.values()) == self.crowd.nodes * INFORMERS

    def are_served(self, since, watches_since):
        """Return whether all watches are open, writes flow, and each leader has renewed or lost its lease."""
        times, lately = self.read(), max(since, time.time() - 1)
        leaders = {name for name, at in times["renewed"].items() if "leader" in name and at[-1] > since}
        return (self.all_watch(watches_since) and all(at[-1] > lately for at in times["written"].values())
                and len(leaders | set(times["lost"])) == self.crowd.leaders)

    def figures(self, start, end, watches_since):
        times = self.read()
        counts = Counter(kind for kind in times for series in times[kind].values() for at in series if at > start)
        writes = ([start, *sorted(at for at in one if start < at < end), end] for one in times["written"].values())
        back = max(start, *self.watches.values()) if self.all_watch(watches_since) else end
        return {
            "gap": max(b - a for series in writes for a, b in pairwise(series)),
            "failed": counts["write-failed"],
            "resets": counts["reset"],
            "connections": counts["connected"],
            "lost": counts["lost"],
            "back": back - start,
            "relists": 100 * sum(at[-1] > start for at in times["listed"].values()) / (self.crowd.nodes * INFORMERS),
            "moves": sum(a != b for a, b in pairwise(mac for _, _, mac in self.views if mac)),
            "two": sum(b[0] - a[0] for a, b in pairwise(self.views) if a[1] > 1),
            "recovered": self.are_served(start, watches_since),
        }
