"""Three masters with etcd and kube-apiserver, in network namespaces on one bridge. Clients run beside the bridge."""

import ctypes
import http.client
import json
import mmap
import os
import signal
import ssl
import subprocess
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
MASTERS = {f"m{number}": f"10.20.0.1{number}" for number in (1, 2, 3)}
# Every run starts with this holder. m1 outranks it, and m3 does not.
HOLDER = "m2"
VIP, KEEPALIVED_VIP = "10.20.0.100", "10.20.0.102"
# Stands in for the processor weight of quorate.slice.
PREFERRED = -15


def run(*words, text=None):
    return subprocess.run(words, input=text, text=True, check=True, stdout=subprocess.PIPE).stdout.strip()


def until(what, test, limit_s=120):
    end = time.monotonic() + limit_s
    while not test():
        if time.monotonic() > end:
            raise TimeoutError(f"waited {limit_s} s for {what}")
        time.sleep(0.1)


def on(master):
    return ["nsenter", f"--net=/run/netns/{master}"]


def mac(master):
    return f"02:00:00:00:00:0{master[1]}"


def spawn(words, log, nice=0, output=None):
    """Start a program in its own session, which the scheduler treats as one group, like a unit."""
    with open(log, "a") as errors, open(output or log, "a") as out:
        process = subprocess.Popen([str(word) for word in words], stdin=subprocess.DEVNULL, stdout=out, stderr=errors,
                                   start_new_session=True, env={"PATH": os.environ["PATH"]})
    if nice:
        Path(f"/proc/{process.pid}/autogroup").write_text(str(nice))
    return process


def drop(rules):
    """Make the bridge drop the frames that match these rules, and no others. Each rule begins with its hook."""
    lines = ["add table bridge faults", "flush table bridge faults"]
    for rule in rules:
        hook = rule.split()[0]
        lines += [f"add chain bridge faults {hook} {{ type filter hook {hook} priority 0; }}",
                  f"add rule bridge faults {rule} drop"]
    run("nft", "-f", "-", text="\n".join(lines))


def lock_in_memory(program):
    """Keep a program's pages resident. Some hosts evict idle ones, which stalls a Backup's server at a takeover."""
    libc, size = ctypes.CDLL(None), ctypes.c_size_t(os.path.getsize(program))
    libc.mmap.restype = ctypes.c_void_p
    with open(program) as file:
        pages = libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
    if libc.mlock(ctypes.c_void_p(pages), size):
        raise OSError(f"cannot lock '{program}' in memory")


def wire():
    # The clients' addresses are routed, because all namespaces share one limit on neighbour entries.
    run("sh", "-ec", """ip link set lo up; ip link add switch address 02:00:00:00:01:00 up type bridge mcast_snooping 0
        ip address add 10.20.0.1/24 dev switch; ip route add local 10.30.0.0/16 dev lo
        echo 2 >/proc/sys/net/ipv4/conf/switch/arp_announce""")
    for master, address in MASTERS.items():
        run("sh", "-ec", f"""ip netns add {master}
            ip link add {master} up master switch type veth peer eth0 address {mac(master)} netns {master}
            ip -n {master} link set lo up; ip -n {master} link set eth0 up
            ip -n {master} address add {address}/24 dev eth0; ip -n {master} route add default via 10.20.0.1""")


def make_keys():
    """Make RSA-2048 keys, as kubeadm does. Their type sets the cost of a handshake."""
    names = ",".join(f"IP:{address}" for address in (VIP, KEEPALIVED_VIP, *MASTERS.values()))
    run("sh", "-ec", f"""cd /run; openssl genrsa -out ca.key 2048; openssl genrsa -out api.key 2048
        openssl req -x509 -key ca.key -subj /CN=ca -out ca.crt
        openssl req -x509 -key api.key -subj /CN=api -out api.crt -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:FALSE -addext subjectAltName={names}
        openssl req -x509 -key api.key -subj /O=system:masters/CN=admin -out admin.crt -CA ca.crt -CAkey ca.key \
            -addext basicConstraints=CA:FALSE""")


def add_lease_priority(kubectl):
    """Create the objects that `quorate kubernetes up` gives a new cluster."""
    run(kubectl, f"--server=https://{MASTERS['m1']}:6443", "--certificate-authority=/run/ca.crt",
        "--client-certificate=/run/admin.crt", "--client-key=/run/api.key", "--cache-dir=/run/kubectl",
        "apply", "--server-side", "--filename", ROOT / "src/model/kubernetes/lease-priority.json")


def is_ready(master):
    tls = ssl.create_default_context(cafile="/run/ca.crt")
    tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    connection = http.client.HTTPSConnection(MASTERS[master], 6443, timeout=2, context=tls)
    try:
        connection.request("GET", "/readyz")
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False


def ask_etcd(master, verb, **request):
    connection = http.client.HTTPConnection(MASTERS[master], 2379, timeout=15)
    connection.request("POST", f"/v3/maintenance/{verb}", json.dumps(request))
    return json.load(connection.getresponse())


def leads(wanted):
    """Return whether this master leads etcd, and ask for a transfer if not."""
    states = {master: ask_etcd(master, "status") for master in MASTERS}
    member = states[wanted]["header"]["member_id"]
    for master, state in states.items():
        if master != wanted and state.get("leader") == state["header"]["member_id"]:
            ask_etcd(master, "transfer-leadership", targetID=member)
    return all(state.get("leader") == member for state in states.values())


class Lab:
    """The masters' processes. The caller has its own network, mount and process namespaces."""

    def __init__(self, programs, logs):
        self.programs, self.logs, self.processes = programs, logs, {}
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        wire()
        make_keys()
        for program in programs.values():
            lock_in_memory(program)
        for master in MASTERS:
            self.start_etcd(master)

    def start(self, master, name, words, nice=0):
        self.processes[master, name] = spawn(on(master) + words, self.logs / f"{master}-{name}.log", nice)

    def runs(self, master, name):
        return (master, name) in self.processes and self.processes[master, name].poll() is None

    def signal(self, master, name, number):
        self.processes[master, name].send_signal(number)

    def end(self, master, name):
        """Stop a process as systemd does, if the master has it."""
        if self.runs(master, name):
            self.signal(master, name, signal.SIGTERM)
            self.processes[master, name].wait(90)

    def signal_all(self, master, number):
        for (where, _), process in self.processes.items():
            if where == master and process.poll() is None:
                os.killpg(process.pid, number)

    def stop(self, name):
        stopping = [self.processes.pop((master, name)) for master in MASTERS if (master, name) in self.processes]
        for process in stopping:
            process.terminate()
        for process in stopping:
            process.wait(20)

    def start_etcd(self, master):
        url = f"http://{MASTERS[master]}"
        cluster = ",".join(f"{name}=http://{address}:2380" for name, address in MASTERS.items())
        flags = f"""--name={master} --data-dir=/run/{master}.etcd --initial-cluster={cluster}
            --listen-peer-urls={url}:2380 --initial-advertise-peer-urls={url}:2380 --advertise-client-urls={url}:2379
            --listen-client-urls={url}:2379,http://127.0.0.1:2379 --listen-metrics-urls=http://127.0.0.1:2381
            --heartbeat-interval=25 --election-timeout=250 --experimental-watch-progress-notify-interval=5s"""
        self.start(master, "etcd", [self.programs["etcd"], *flags.split()], PREFERRED)

    def start_api(self, master):
        flags = f"""--etcd-servers=http://127.0.0.1:2379 --advertise-address={MASTERS[master]} --authorization-mode=RBAC
            --tls-cert-file=/run/api.crt --tls-private-key-file=/run/api.key --client-ca-file=/run/ca.crt
            --service-account-issuer=https://lab --service-account-key-file=/run/ca.key
            --service-account-signing-key-file=/run/ca.key --service-cluster-ip-range=10.96.0.0/16
            --shutdown-delay-duration=3s --shutdown-watch-termination-grace-period=2s"""
        self.start(master, "api", [self.programs["api"], *flags.split()])

    def heal(self):
        """End every fault, and wait for all API servers."""
        drop([])
        for master in MASTERS:
            self.signal_all(master, signal.SIGCONT)
        until("the API servers", self.are_ready)

    def are_ready(self):
        # As kubelet does: a server that started under overload can still exit after the run.
        for master in MASTERS:
            if not self.runs(master, "api"):
                self.start_api(master)
        return all(map(is_ready, MASTERS))

    def holders(self, address):
        tables = {master: Path(f"/proc/{self.processes[master, 'etcd'].pid}/net/fib_trie") for master in MASTERS}
        return [master for master, table in tables.items() if f"-- {address}\n" in table.read_text()]
