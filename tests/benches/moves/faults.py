"""The rows of each table."""

import signal
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from lab import HOLDER, drop


@dataclass
class Fault:
    title: str
    # Takes the lab and the clients of the first set-up.
    strike: Callable
    # The time until the repair. Without one, the clients must recover while the fault lasts.
    seconds: float = 0
    etcd_leader: str = "m3"
    # True if it ends all watches, even those whose client has not noticed yet.
    ends_watches: bool = False
    # The least time for which quorate's holder has had the VIP.
    held_s: float = 0
    after_takeover: bool = False


def dropping(*rules):
    return lambda _lab, _clients: drop(rules)


def port(master, match=""):
    return [f"prerouting iifname {master} {match}", f"postrouting oifname {master} {match}"]


def cut_power(lab, _clients, master=HOLDER):
    drop(port(master))
    lab.signal_all(master, signal.SIGSTOP)


def reboot(lab, clients):
    for name in (clients.setup.process, "api", "haproxy"):
        lab.end(HOLDER, name)
    cut_power(lab, clients)


def signalling(name, number):
    return lambda lab, _clients: lab.signal(HOLDER, name, number)


def saturate(_lab, clients):
    clients.spawn("listers", clients.crowd.listers)


# A new holder ignores its server's slowness for a minute.
UNDAMPED_S = 61
isolate_etcd = dropping(*port(HOLDER, "tcp dport 2380"), *port(HOLDER, "tcp sport 2380"))
cut_pair = dropping("forward iifname m2 oifname m3", "forward iifname m3 oifname m2")
POWER = Fault("power cut", cut_power, ends_watches=True)
KILL = Fault("API server killed", signalling("api", signal.SIGKILL))
TABLES = {
    "partial": {
        "cut": Fault("a Backup is cut off from its peers", dropping("forward iifname m1", "forward oifname m1"), 10),
        "deaf": Fault("a Backup hears no peer", dropping("forward oifname m1"), 10),
        "loss": Fault("a Backup loses 30 % of its packets", dropping(*port("m1", "numgen random mod 100 < 30")), 10),
        "pair": Fault("the holder and a Backup are cut apart", cut_pair, 10, etcd_leader="m1"),
        "multicast": Fault("multicast is lost", dropping("forward ip daddr 224.0.0.18"), 10),
        "switch": Fault("the switch stops for 1 s", dropping("prerouting", "postrouting"), 1),
        "holder-loss": Fault("the holder loses 30 % of its packets",
                             dropping(*port(HOLDER, "numgen random mod 100 < 30")), 10),
        "etcd": Fault("the holder's etcd loses its peers", isolate_etcd, 10, held_s=UNDAMPED_S),
        "etcd-again": Fault("a new holder's etcd loses its peers", isolate_etcd, 10, after_takeover=True),
    },
    "few": {
        "power": POWER,
        "power-leader": Fault("power cut of etcd's leader", cut_power, etcd_leader=HOLDER, ends_watches=True),
        "kill": KILL,
        "freeze": Fault("API server frozen", signalling("api", signal.SIGSTOP)),
        "etcd-freeze": Fault("etcd frozen", signalling("etcd", signal.SIGSTOP)),
    },
    "many": {
        "reboot": Fault("reboot", reboot, ends_watches=True),
        "power": POWER,
        "backup": Fault("a Backup's power cut", partial(cut_power, master="m1")),
        "kill": KILL,
        "saturated": Fault("saturated masters", saturate, 15, held_s=UNDAMPED_S),
    },
}
