#!/usr/bin/env python3
"""Time kube-proxy on the VIP's holder and on a host without quorate.

Usage, as root: kube_proxy.py QUORATE_VRRPD [RUNS [SERVICES...]]

Each run has namespaces of its own. The API is a stand-in that serves Services of three endpoints.
"""

import http.server
import json
import queue
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

OWN, PEER, VIP, PORT = "192.0.2.11", "192.0.2.12", "192.0.2.100", 8080
LIMIT_S = 1800
KUBE = Path(__file__).parent.parent / "kube"
KINDS = {
    "services": ("v1", "Service"),
    "nodes": ("v1", "Node"),
    "endpointslices": ("discovery.k8s.io/v1", "EndpointSlice"),
    "servicecidrs": ("networking.k8s.io/v1", "ServiceCIDR"),
}
LISTS = {resource: [] for resource in KINDS}
EVENTS = {resource: queue.Queue() for resource in KINDS}


def output(*words):
    return subprocess.check_output(words, text=True).strip()


def address(network, number):
    return f"10.{network}.{number // 250}.{number % 250 + 1}"


def service(number, endpoints):
    name, ip = f"s{number}", address(96, number)
    metadata = {"name": name, "namespace": "default", "labels": {"kubernetes.io/service-name": name}}
    ports = [{"name": "web", "port": PORT, "protocol": "TCP"}]
    spec = {"clusterIP": ip, "clusterIPs": [ip], "ipFamilies": ["IPv4"], "ports": ports}
    yield "services", {"metadata": metadata, "spec": spec}
    endpoints = [{"addresses": [one]} for one in endpoints]
    yield "endpointslices", {"metadata": metadata, "addressType": "IPv4", "ports": ports, "endpoints": endpoints}


class Api(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        resource = self.path.split("?")[0].split("/")[-1]
        version, kind = KINDS[resource]
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        while "watch=true" in self.path:
            added = {"apiVersion": version, "kind": kind, **EVENTS[resource].get()}
            self.wfile.write(json.dumps({"type": "ADDED", "object": added}).encode() + b"\n")
        listed = {"apiVersion": version, "kind": f"{kind}List", "metadata": {"resourceVersion": "1"}}
        self.wfile.write(json.dumps({**listed, "items": LISTS[resource]}).encode())

    def log_message(self, *_):
        pass


def await_answer(host):
    start = time.monotonic()
    while time.monotonic() - start < LIMIT_S:
        try:
            socket.create_connection((host, PORT), 0.01).close()
            return time.monotonic() - start
        except OSError:
            time.sleep(0.005)
    sys.exit(f"{host} does not answer after {LIMIT_S} s")


def start_daemon(program, priority, prefix):
    router = {"vrid": 51, "link": "eth0", "priority": priority, "unhealthyPriority": priority - 16, "healthyFrom": 252}
    router |= {"advertIntervalCs": 10, "preempt": "never", "transport": "multicast", "addresses": [VIP]}
    Path(f"/run/{priority}.json").write_text(json.dumps({"routers": [router]}))
    words = ["chrt", "--fifo", "20", program, "--config", f"/run/{priority}.json", "--state", f"/run/{priority}.state"]
    subprocess.Popen(prefix + words, stderr=subprocess.DEVNULL)


def transitions():
    time.sleep(2)
    return sum(json.loads(file.read_text())["routers"][0]["transitions"] for file in Path("/run").glob("*.state"))


def run(root, mode, count, daemon):
    """Print the seconds of the full sync and of a new Service, the VRRP transitions, and the unanswered pings."""
    output("sh", "-ec", f"""mount -t tmpfs tmpfs /run; mount -t proc proc {root}/proc; mount --rbind /dev {root}/dev
        ip link set lo up; ip netns add peer; ip -n peer link set lo up
        ip link add eth0 up type veth peer eth0 netns peer; ip -n peer link set eth0 up
        ip address add {OWN}/24 dev eth0; ip -n peer address add {PEER}/24 dev eth0; ip route add default via {PEER}""")
    LISTS["nodes"].append({"metadata": {"name": "m1"}, "status": {"addresses": [{"type": "InternalIP", "address": OWN}]}})
    for number in range(count):
        for resource, item in service(number, [address(240 + at, number) for at in range(3)] if number else [OWN]):
            LISTS[resource].append(item)
    threading.Thread(target=http.server.ThreadingHTTPServer(("", PORT), Api).serve_forever, daemon=True).start()
    peer = ["ip", "netns", "exec", "peer"]
    if daemon:
        start_daemon(daemon, 254, [])
        await_answer(VIP)
        start_daemon(daemon, 253, peer)
    before = transitions()
    with open("/run/pings", "w") as log:
        subprocess.Popen([*peer, "chroot", root, "/bin/ping", "-i", "0.05", VIP if daemon else OWN], stdout=log)
    # The zeros keep it from setting global values of the kernel.
    flags = "--conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0"
    flags += f" --oom-score-adj=0 --hostname-override=m1 --proxy-mode={mode} --master=http://127.0.0.1:{PORT}"
    with open(f"{root}/log", "w") as log:
        subprocess.Popen(["chroot", root, "/kube-proxy", *flags.split()], env={"PATH": "/sbin:/bin"}, stderr=log)
    full, added = await_answer(address(96, 0)), []
    for number in range(count, count + 3):
        # Two events at once may cause two syncs, a second apart.
        for resource, item in reversed(list(service(number, [OWN]))):
            time.sleep(2)
            EVENTS[resource].put(item)
        added.append(await_answer(address(96, number)))
    moves = transitions() - before
    for file in Path("/run").glob("*.state") if moves else []:
        print(json.loads(file.read_text())["routers"], file=sys.stderr)
    answered = {int(word[4:]) for word in Path("/run/pings").read_text().split()[:-1] if word.startswith("seq=")}
    print(json.dumps([full, statistics.median(added), moves, max(answered) + 1 - len(answered)]))


def compare(root, mode, count, daemon, runs):
    inside = ["unshare", "-npf", "--mount-proc", "--kill-child", sys.executable, __file__, "--run", root, mode, count]
    pairs = [[json.loads(output(*inside, program)) for program in ("", daemon)] for _ in range(runs)]
    print(pairs, file=sys.stderr)
    cells = [mode, f"{int(count):,}"]
    for at in (0, 1):
        plain, holder = (statistics.median(pair[side][at] for pair in pairs) for side in (0, 1))
        cells.append(f"{holder:.2f} / {plain:.2f} ({holder / plain:.2f})")
    cells += [str(sum(holder[at] for _, holder in pairs)) for at in (2, 3)]
    print(f"| {' | '.join(cells)} |", flush=True)


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    if sys.argv[1] == "--run":
        return run(sys.argv[2], sys.argv[3], int(sys.argv[4]), sys.argv[5])
    daemon, runs = str(Path(sys.argv[1]).resolve()), int(sys.argv[2]) if sys.argv[2:] else 3
    with tempfile.TemporaryDirectory() as root:
        output("tar", "-C", root, "-xf", Path(output(KUBE / "cluster/images")).with_name("base.layer"))
        output("cp", f"{output(KUBE / 'install', '--all')}/kube-proxy", root)
        output("mkdir", "-p", f"{root}/proc", f"{root}/dev", f"{root}/run")
        print("| mode | Services | full sync, s | new Service, s | VIP moves | lost pings |\n|---|---|---|---|---|---|")
        for count in sys.argv[3:] or ["1000", "10000"]:
            for mode in ("iptables", "nftables"):
                compare(root, mode, count, daemon, runs)


if __name__ == "__main__":
    main()
