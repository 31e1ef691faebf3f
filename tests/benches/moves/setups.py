"""The ways in which clients reach the API servers."""

import json
import signal
import time
from pathlib import Path

from lab import HOLDER, KEEPALIVED_VIP, MASTERS, PREFERRED, ROOT, VIP, on, run, until

API = {"https": "https://127.0.0.1:6443/livez"}
ETCD = {"http": "http://127.0.0.1:2381/livez?exclude=serializable_read"}
# Reads from etcd too, but does not share the cached result of quorate's probe.
CHECK = "/readyz?exclude=etcd"
# HAProxy passes this port to the API server over loopback, where quorate resets no client.
RELAY = 7443


class Quorate:
    """quorate-vrrpd, configured as src/master/vip/derive.rs does it for the manifest of `quorate init`."""

    address, port, process = VIP, 6443, "vrrpd"

    def __init__(self, lab, name, daemon, interval_cs=10):
        self.lab, self.name, self.daemon, self.interval_cs = lab, name, daemon, interval_cs
        self.held_since = None

    def config(self, master):
        priority = 254 - list(MASTERS).index(master)
        router = {"vrid": 51, "link": "eth0", "priority": priority, "unhealthyPriority": priority - 16,
                  "healthyFrom": 252, "advertIntervalCs": self.interval_cs, "preempt": "never",
                  "transport": "multicast", "addresses": [VIP], "api": {"port": 6443, "probes": [API, ETCD]}}
        timing = {"intervalMs": 300, "fall": 3, "rise": 3}
        probes = [{"target": API, **timing}, {"target": ETCD, "expect": [200, 404], **timing}]
        return {"routers": [router], "probes": probes}

    def launch(self, *masters):
        states = [Path(f"/run/{master}.state") for master in masters]
        for master, state in zip(masters, states):
            Path(f"/run/{master}.json").write_text(json.dumps(self.config(master)))
            words = ["chrt", "--fifo", "20", self.daemon, "--config", f"/run/{master}.json", "--state", state]
            self.lab.start(master, self.process, words, PREFERRED)
        until("healthy daemons",
              lambda: all(it.exists() and not json.loads(it.read_text())["unhealthy"] for it in states))

    def await_holder(self, master):
        until(f"{master} to hold the VIP", lambda: self.lab.holders(VIP) == [master], 20)
        self.held_since = time.time()

    def start(self):
        self.launch(HOLDER)
        self.await_holder(HOLDER)
        self.launch("m1", "m3")

    def start_with_takeover(self):
        """Have the holder take the VIP from a master whose API server froze."""
        self.launch("m1")
        self.await_holder("m1")
        self.launch(HOLDER, "m3")
        self.lab.signal("m1", "api", signal.SIGSTOP)
        self.await_holder(HOLDER)
        self.lab.heal()

    def stop(self):
        self.lab.stop(self.process)
        for master in MASTERS:
            run(*on(master), self.daemon, "--unfence", f"/run/{master}.json")


class OwnAddress:
    """A pinned VIP for network faults: the holder's own address. It needs the relay of Keepalived."""

    name, address, port = "pinned", MASTERS[HOLDER], RELAY

    def start(self):
        pass

    def stop(self):
        pass


class Keepalived:
    """keepalived and HAProxy on each master, with the timing of kubeadm's guide."""

    name, address, port, process = "keepalived", KEEPALIVED_VIP, 8443, "keepalived"
    check_timing, script_timing, advert_timing = "", "interval 3\nfall 10", ""

    def __init__(self, lab, backend_port):
        self.lab, self.backend_port = lab, backend_port

    def haproxy(self):
        servers = [f"server {master} {address}:{self.backend_port} check check-ssl verify none {self.check_timing}\n"
                   for master, address in MASTERS.items()]
        return f"""
            defaults
                mode tcp
                option redispatch
                retries 1
                timeout connect 5s
                timeout client 35s
                timeout server 35s
                timeout check 10s
            listen relay
                bind :{RELAY}
                server own 127.0.0.1:6443
            listen api
                bind :{self.port}
                balance roundrobin
                option httpchk GET {CHECK}
                {"".join(servers)}"""

    def start(self):
        Path("/run/haproxy.cfg").write_text(self.haproxy())
        for master in MASTERS:
            self.lab.start(master, "haproxy", ["haproxy", "-db", "-f", "/run/haproxy.cfg"])
        for master in sorted(MASTERS, key=lambda master: master != HOLDER):
            file = Path(f"/run/{master}.keepalived")
            file.write_text(self.config(master))
            words = ["keepalived", "-nlGP", "-f", file, "-p", f"{file}.pid", "-r", f"{file}.vrrp.pid"]
            self.lab.start(master, self.process, words, PREFERRED)
        until("keepalived's holder", lambda: self.lab.holders(self.address) == [HOLDER], 30)

    def config(self, master):
        return f"""
            global_defs {{
                script_user root
            }}
            vrrp_script api {{
                script "/usr/bin/curl -sfk --max-time 2 -o /dev/null https://127.0.0.1:{self.port}{CHECK}"
                {self.script_timing}
                weight -2
                rise 2
            }}
            vrrp_instance api {{
                state {"MASTER" if master == HOLDER else "BACKUP"}
                interface eth0
                virtual_router_id 77
                {self.advert_timing}
                priority {101 if master == HOLDER else 100}
                virtual_ipaddress {{
                    {self.address}
                }}
                track_script {{
                    api
                }}
            }}
            """

    def stop(self):
        self.lab.stop(self.process)
        self.lab.stop("haproxy")


class Tuned(Keepalived):
    """The same with quorate's advertisement interval, and checks that are too fast for many clients."""

    name, script_timing, advert_timing = "tuned", "interval 1\nfall 1", "version 3\nadvert_int 0.1"
    check_timing = "inter 300ms fastinter 50ms fall 2 on-marked-down shutdown-sessions"


class Manual(Quorate):
    """quorate and HAProxy, as docs/haproxy.md sets them up."""

    port = 8443

    def config(self, master):
        config = super().config(master)
        probe = {**config["probes"][0], "target": {"http": "http://127.0.0.1:8404/health"}}
        return {**config, "probes": [*config["probes"], probe]}

    def start(self):
        page = (ROOT / "docs/haproxy.md").read_text()
        Path("/run/haproxy.cfg").write_text(page.split("```haproxy")[1].split("```")[0].rstrip() + "\n")
        for master in MASTERS:
            self.lab.start(master, "haproxy", ["haproxy", "-db", "-f", "/run/haproxy.cfg"])
        super().start()

    def stop(self):
        super().stop()
        self.lab.stop("haproxy")
