#!/usr/bin/env python3
"""Measure what pods see during faults and planned work, on the running lab of 'make cluster'.

Each run is added to target/bench/pods.jsonl, and the table has all runs in that file.
"""

import argparse
import ctypes
import json
import mmap
import os
import statistics
import subprocess
import time
from collections import defaultdict
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

CLONE = Path(__file__).resolve().parents[2]
RUNS = CLONE / "target/bench/pods.jsonl"
LAB = os.environ.get("LAB", str(CLONE / "target/debug/examples/lab"))
MASTERS, VIP = ["m1", "m2", "m3"], "10.20.0.100"
SETUPS = {"vip": "quorate, `service: vip`", "masters": "quorate, `service: masters`", "stock": "kubeadm and keepalived"}
# As given to 'make cluster'. With an arbiter, only 'service: vip' is measured.
ARBITER = os.environ.get("ARBITER")
MASTERS = [name for name in MASTERS if name != ARBITER]
# A fault is repaired after this time. A controller gives its lease up after 10 to 12 s.
FAULT_S = 15
RECONCILE = "quorate-reconcile.timer quorate-reconcile.path quorate-reconcile.service quorate-kubernetes.timer"
QUORATE = f"{RECONCILE} quorate-shutdown-watch.service quorate-handover.service quorate-vrrpd.service"
CARRIED = "/var/carried/ld-linux-x86-64.so.2 --library-path /var/carried /var/carried/"
DROP_IN = "/run/systemd/system/quorate-etcd.service.d"


def lab(*words, check=True, data=b""):
    done = subprocess.run([LAB, *words], input=data, capture_output=True, timeout=1200, check=False)
    if check and done.returncode:
        raise RuntimeError(f"{words}: {done.stdout.decode()}{done.stderr.decode()}")
    return done.stdout.decode()


def on(node, script, **options):
    return lab("ssh", node, "sh", "-ec", script, **options)


def desk(script, **options):
    return lab("desk", "bash", "-ec", script, **options)


def step(*words):
    return lab("desk", str(CLONE / "tests/kube/cluster/steps"), *words)


def wait(what, holds):
    limit = time.monotonic() + 400
    while not holds():
        if time.monotonic() > limit:
            raise TimeoutError(what)
        time.sleep(1)


def pin_programs():
    """Keep the nodes' programs in memory. A virtual machine may reclaim idle pages, such as a standby API server's."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_void_p
    pids = subprocess.check_output(["pgrep", "^(kube|etcd$|quorate|containerd$)"], text=True).split()
    for pid in pids:
        with suppress(FileNotFoundError), open(f"/proc/{pid}/exe", "rb") as file:
            size = ctypes.c_size_t(os.fstat(file.fileno()).st_size)
            address = libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), 0)
            if libc.mlock(ctypes.c_void_p(address), size):
                raise OSError(ctypes.get_errno(), "cannot lock a program in memory")


def holder():
    return next((name for name in MASTERS if f"{VIP}/" in on(name, "ip address")), None)


def start_keepalived(name):
    """Replace quorate's units by keepalived with its fastest check. quorate only starts etcd."""
    if on(name, "pgrep -f '[/]var/carried/keepalived'", check=False):
        return
    if not on(name, "ls /var/carried", check=False):
        programs = ["/usr/sbin/keepalived", "/usr/bin/curl"]
        linked = subprocess.check_output(["ldd", *programs], text=True).split()
        files = {word.rstrip(":") for word in linked if word.startswith("/")}
        archive = subprocess.check_output(["tar", "-chP", "--transform=s|.*/|carried/|", *files])
        on(name, "tar -xC /var", data=archive)
    wait("etcd", lambda: on(name, "pgrep -x etcd", check=False))
    on(name, f"systemctl stop quorate-firstboot {RECONCILE}; systemctl stop {QUORATE}; systemctl mask --runtime {QUORATE}")
    config = f"""global_defs {{\n script_user root\n}}
        vrrp_script api {{
            script "{CARRIED}curl -sfk --max-time 1 https://127.0.0.1:6443/livez"
            interval 1\n fall 1\n rise 2\n weight -16\n init_fail
        }}
        vrrp_instance api {{
            version 3\n state BACKUP\n interface eth0\n virtual_router_id 77\n advert_int 0.1
            priority {254 - MASTERS.index(name)}
            virtual_ipaddress {{\n {VIP}/32 dev eth0\n }}
            track_script {{\n api\n }}
        }}\n"""
    start = f"systemd-run -Gu keepalived -p After=network.target {CARRIED}keepalived -nlP -f /run/keepalived.conf"
    on(name, f"cat >/run/keepalived.conf; {start}", data=config.encode())


def switch(setup):
    is_running = f"service: {setup}" in desk("cat manifest.yaml") and not on("m1", "ls /var/carried", check=False)
    if not is_running and (setup != "stock" or "service: vip" in desk("cat manifest.yaml")):
        for name in MASTERS:
            on(name, f"systemctl stop keepalived || true; systemctl unmask --runtime {QUORATE}")
        for name in MASTERS:
            on(name, f"systemctl start --no-block {RECONCILE}")
        step("route_pods", "vip" if setup == "vip" else "masters")
    if setup == "stock":
        for name in MASTERS:
            start_keepalived(name)
        # quorate and keepalived have both announced the VIP.
        for node in [*MASTERS, "w1"]:
            on(node, f"ip neighbour flush {VIP}")
    settle(setup)


def events(nodes, start):
    most = int(time.time() - start + 10) * 60
    logs = (on(node, f"tail -qn {most} /var/log/pods/probe_*/probe/*.log", check=False) for node in nodes)
    lines = [line.split()[3:7] for log in logs for line in log.splitlines() if " stdout " in line]
    return sorted((float(line[0]), *line[1:]) for line in lines if len(line) == 4 and float(line[0]) >= start)


def do_all_clients_work():
    recent = events([*MASTERS, "w1"], time.time() - 2)
    return len({it[1:3] for it in recent if it[3] == "ok"}) == (len(MASTERS) + 1) * 6 and all(it[3] != "fail" for it in recent)


def await_server(name):
    wait(f"{name}'s API", lambda: desk(f"curl -sk --noproxy '*' -m2 https://10.20.0.1{name[1]}:6443/readyz", check=False) == "ok")


def settle(setup):
    for name in MASTERS:
        if setup == "stock":
            start_keepalived(name)
        await_server(name)
    if setup == "stock":
        wait("keepalived's preemption", lambda: holder() == "m1")
    else:
        wait("the lock", lambda: "no master holds" in on("m1", "quorate turn", check=False))
        wait("all voters", lambda: "3 of 3 voters healthy" in on("m1", "quorate status", check=False))
    endpoints = 1 if setup == "vip" else 3
    wait("the endpoints", lambda: desk("kubectl get endpoints kubernetes", check=False).count(":6443") == endpoints)


def renew_clients(setup):
    """Hanging clients would need up to a minute more. New ones are also spread over all servers again."""
    if setup != "vip":
        for node in [*MASTERS, "w1"]:
            on(node, f"ss -Kt dst {VIP}")
        desk("kubectl -n probe delete pods --all --now")
    wait("the probes", do_all_clients_work)


def place_dns(name):
    """Put one of the two CoreDNS pods on this master."""
    get = "kubectl -n kube-system get pods -l k8s-app=kube-dns --no-headers -o custom-columns=:.spec.nodeName,:.metadata.name"
    words = desk(get).split()
    if words.count(name) != 1:
        closed = name if name in words else " ".join({*MASTERS, "w1"} - {name})
        desk(f"kubectl cordon {closed}; kubectl -n kube-system delete pod {words[1]}; kubectl uncordon {closed}")
    desk("kubectl -n kube-system rollout status --timeout 5m deployment/coredns")
    # A lookup that went to the deleted pod fails 5 s later.
    time.sleep(6)
    wait("the probes", do_all_clients_work)


def move_controllers(name):
    """Make this master's controller manager lead. The others pause until it does, and exit if they led."""
    get = "kubectl -n kube-system get lease kube-controller-manager -o jsonpath={.spec.holderIdentity}"
    if not desk(get).startswith(name):
        others = [other for other in MASTERS if other != name]
        for other in others:
            on(other, "kill -STOP $(pidof kube-controller-manager)", check=False)
        wait("the controllers", lambda: desk(get).startswith(name))
        for other in others:
            on(other, "kill -CONT $(pidof kube-controller-manager)", check=False)


def lasting(name, strike, repair):
    on(name, strike)
    time.sleep(FAULT_S)
    on(name, repair)


def maintenance(setup, name):
    if setup == "stock":
        lasting(name, "systemctl stop keepalived; systemctl stop --no-block quorate-etcd", "systemctl start quorate-etcd")
    else:
        lasting(name, "quorate maintenance begin; systemctl stop --no-block quorate-etcd", "quorate maintenance end")


def restarts(setup, _):
    if setup == "stock":
        for name in MASTERS:
            on(name, "systemctl restart quorate-etcd")
            await_server(name)
    else:
        step("revise", f"/snapshotCount/d; s/^  etcd:.*/&\\n    snapshotCount: {10001 + int(time.time()) % 9000}/")


def power_cut(_, name):
    lab("off", name)
    time.sleep(FAULT_S)
    lab("heal")


def worst_power_cut(setup, name):
    """Leave the master off until lookups work again, so that its return does not end their failures."""
    lab("off", name)
    time.sleep(FAULT_S)
    wait("the lookups", lambda: all(it[2:] != ("dns", "fail") for it in events(["w1"], time.time() - 6)))
    if setup == "vip":
        screen = on(next(it for it in MASTERS if it != name), "script -qc 'stty cols 80; quorate status' /dev/null", check=False)
        print(screen, flush=True)
    lab("heal")


def renew(*_):
    desk("quorate kubernetes renew")


def configure(*_):
    flag = rf"/event-ttl/,+1d; 0,/^\( *\)extraArgs:/s||&\n\1- name: event-ttl\n\1  value: {int(time.time()) % 9000 + 60}m|"
    desk(f"kubectl -n kube-system get configmap kubeadm-config -o yaml | sed '{flag}' >stored.yaml")
    desk("quorate kubernetes configure --config stored.yaml")


def cut_off(_, name):
    """Drop all packets between this master and its peers, ahead of the daemon's sockets. The worker still reaches it."""
    peers = ", ".join(f"10.20.0.1{peer[1]}" for peer in MASTERS if peer != name)
    rules = f"""table netdev cut {{
        chain i {{ type filter hook ingress device eth0 priority 0; ip saddr {{ {peers} }} drop; }}
        chain o {{ type filter hook egress device eth0 priority 0; ip daddr {{ {peers}, 224.0.0.18 }} drop; }}
    }}"""
    lasting(name, f"echo '{rules}' | nft -f -", "nft delete table netdev cut")


def kill_etcd(_, name):
    hold = f"mkdir -p {DROP_IN}; printf '[Service]\\nRestartSec={FAULT_S}\\n' >{DROP_IN}/bench.conf; systemctl daemon-reload"
    lasting(name, f"{hold}; systemctl kill -s KILL quorate-etcd", f"rm {DROP_IN}/bench.conf; systemctl daemon-reload")


def freeze(program):
    return lambda _, name: lasting(name, f"kill -STOP $(pidof {program})", f"kill -CONT $(pidof {program})")


def reboot(setup, name):
    on(name, "systemd-run " + ("systemctl reboot" if setup == "stock" else "quorate reboot"))
    wait("the shutdown", lambda: not on(name, "echo on", check=False))
    wait("the boot", lambda: lab("heal", check=False) and on(name, "echo on", check=False))


ROWS = {
    "maintenance, etcd stopped": maintenance,
    "etcd restarts on all masters": restarts,
    "kubernetes renew": renew,
    "kubernetes configure": configure,
    "power cut with CoreDNS and the controllers": worst_power_cut,
    "power cut of a Backup": power_cut,
    "power cut of the arbiter": power_cut,
    "a Backup is cut off": cut_off,
    "etcd dead": kill_etcd,
    "etcd frozen": freeze("etcd"),
    "API server frozen": freeze("kube-apiserver"),
    "reboot with CoreDNS": reboot,
}


def measure(nodes, start, end):
    seen, answers, gaps = events(nodes, start - 2), defaultdict(list), defaultdict(float)
    for at, node, client, outcome in seen:
        if outcome == "ok":
            answers[node, client].append(min(max(at, start), end))
    seen = [it for it in seen if start <= it[0] < end]
    for (_, client), times in answers.items():
        gaps[client] = round(max(gaps[client], *(b - a for a, b in pairwise([start, *times, end]))), 2)
    lost = {it[1:3] for it in seen if it[3] == "lost" and it[2].endswith("svc")}
    failed = {f"{client} failed": sum(it[2:] == (client, "fail") for it in seen) for client in ("dns", "web", "write-svc")}
    # A lookup that fails has waited for the probe's limit of 5 s.
    failed["dns until"] = max([0, *(it[0] - 5 - start for it in seen if it[2:] == ("dns", "fail"))])
    return {**gaps, **failed, "leases": len(lost), "start": round(start), "seconds": round(end - start)}


def label(setup):
    return "arbiter" if ARBITER else setup


def run(setup, row):
    name, event = holder(), ROWS[row]
    if "Backup" in row:
        name = next(other for other in MASTERS if other != name)
    elif "arbiter" in row:
        name = ARBITER
    renew_clients(setup)
    if event in (reboot, worst_power_cut):
        place_dns(name)
    if event is worst_power_cut:
        move_controllers(name)
    time.sleep(2)
    start = time.time()
    event(setup, name)
    settle(setup)
    if setup == "vip":
        wait("the probes", do_all_clients_work)
    end = time.time()
    survivors = [node for node in [*MASTERS, "w1"] if node != name or event not in (power_cut, worst_power_cut, cut_off, reboot)]
    return {"setup": label(setup), "row": row, **measure(survivors, start, end)}


def table(runs):
    columns = {"writes, s": "write-svc", "watches, s": "watch-svc", "writes by the VIP, s": "write-vip"}
    columns |= {"leases lost": "leases", "failed lookups": "dns failed", "the last began after, s": "dns until"}
    print(f"| event | set-up | {' | '.join(columns)} | runs |\n{'|---' * (len(columns) + 3)}|")
    for row in ROWS:
        for at, (setup, title) in enumerate((SETUPS | {"arbiter": "the same with an arbiter"}).items()):
            if own := [run for run in runs if (run["row"], run["setup"]) == (row, setup)]:
                figures = ([run[key] for run in own] for key in columns.values())
                cells = (f"{round(statistics.median_high(it), 1)} / {round(max(it), 1)}" for it in figures)
                print(f"| {'' if at else row} | {title} | {' | '.join(cells)} | {len(own)} |")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=5, help="runs that each row shall have")
    parser.add_argument("--setup", action="append", choices=SETUPS)
    parser.add_argument("--only", action="append", help="part of an event's name")
    options = parser.parse_args()
    RUNS.parent.mkdir(parents=True, exist_ok=True)
    RUNS.touch()
    runs = [json.loads(line) for line in RUNS.read_text().splitlines()]
    rows = [row for row in ROWS if any(part in row for part in options.only or [""])]
    rows = [row for row in rows if ARBITER or "arbiter" not in row]
    for setup in ["vip"] if ARBITER else options.setup or SETUPS:
        done = [run["row"] for run in runs if run["setup"] == label(setup)]
        missing = [row for number in range(options.runs) for row in rows if done.count(row) <= number]
        missing = [row for row in missing if setup != "stock" or ROWS[row] not in (renew, configure)]
        # After a series of faults, kube-proxy waits up to a minute between its lists, and would miss an eviction.
        missing.sort(key=lambda row: ROWS[row] is not reboot)
        if missing:
            switch(setup)
            pin_programs()
        for row in missing:
            runs.append(run(setup, row))
            with RUNS.open("a") as file:
                print(json.dumps(runs[-1]), file=file)
            print(runs[-1], flush=True)
    table(runs)


if __name__ == "__main__":
    main()
