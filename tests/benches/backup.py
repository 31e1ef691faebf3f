#!/usr/bin/env python3
"""Measures one backup to S3 per database size, and the latency of a client that writes and compacts meanwhile.

Before each backup the same client runs alone, as a control. The master's files are in /var/tmp. The S3 server stands
for another machine and keeps its files in /dev/shm, which needs three times the largest size.

usage, as root: tests/benches/backup.py QUORATE [MIB...]
"""

import base64
import json
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path
from threading import Event
from typing import Any

ADDRESS = "192.0.2.11"
STATE = Path("var/lib/quorate")
TXN = "http://127.0.0.1:2381/etcdserverpb.KV/Txn"
# The size of a Kubernetes object. A compaction blocks writes for 1,000 values at a time, whatever their size.
VALUE_BYTES = 8 << 10


def shell(script: str) -> str:
    return subprocess.check_output(["sh", "-ec", script], stdin=subprocess.DEVNULL, text=True).strip()


def call(verb: str, **request: object) -> Any:
    connection = HTTPConnection("127.0.0.1", 2381, timeout=120)
    connection.request("POST", f"/v3/{verb}", json.dumps(request))
    answer = json.load(connection.getresponse())
    if "header" not in answer:
        raise RuntimeError(f"{verb}: {answer}")
    return answer


def write() -> int:
    key, value = (base64.b64encode(data).decode() for data in (b"busy", os.urandom(1024)))
    return int(call("kv/put", key=key, value=value)["header"]["revision"])


def compact() -> None:
    call("kv/compaction", revision=write(), physical=True)


def field(tag: int, content: bytes) -> bytes:
    """Encodes a protobuf field that has a length."""
    head, length = [tag << 3 | 2], len(content)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + content


def fill(mib: int) -> None:
    """Grows the database by transactions of 128 values. It uses gRPC, because etcd decodes JSON slowly."""
    curl = f"curl -sS --noproxy * --http2-prior-knowledge -H content-type:application/grpc --data-binary @- {TXN}"
    for _ in range(mib):
        if int(call("maintenance/status")["dbSize"]) >= mib << 20:
            break
        puts = (field(1, f"bulk/{uuid.uuid4()}".encode()) + field(2, os.urandom(VALUE_BYTES)) for _ in range(128))
        txn = b"".join(field(2, field(2, put)) for put in puts)
        if not subprocess.check_output(curl.split(), input=len(txn).to_bytes(5, "big") + txn):
            sys.exit("etcd refused to fill the database")
    # A member in service has its database mapped in memory. After a fill it has not, and a kernel that reclaims idle
    # cache drops it. The first compaction would then read it back page by page while it blocks all writes.
    shell("cat m1.etcd/member/snap/db >/dev/null")
    compact()


def set_up(start: Callable[[str], object], store: str) -> None:
    """Makes the current directory the root of a master, with its etcd and an S3 server."""
    masters = [{"name": f"m{n}", "address": f"192.0.2.1{n}", "identity": {"hostname": f"m{n}"}} for n in (1, 2, 3)]
    shell(f"""
        ip link set lo up; ip address add {ADDRESS} dev lo
        mkdir -p {STATE}/drop {STATE}/pki usr/lib/quorate/trust run/quorate etc/ssl/certs {store}/s3/backups {store}/labels
        echo m1 >etc/hostname
        ssh-keygen -q -t ed25519 -N '' -f admin
        echo "ops namespaces=\\"quorate-manifest\\" $(cat admin.pub)" >usr/lib/quorate/trust/allowed_signers
    """)
    Path("manifest.yaml").write_text(f"""apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: bench
  clusterId: {uuid.uuid4()}
  generation: 1
  issuedAt: {shell("date -u +%FT%TZ")}
spec:
  vip: {{ addresses: [192.0.2.1], interface: eth0 }}
  masters: {json.dumps(masters)}
  etcd: {{ phase: genesis }}
  backup:
    recipients: ["{shell("cat admin.pub")}"]
    to: {{ s3: {{ endpoint: "https://{ADDRESS}", bucket: backups }} }}
""")
    key, certificate, ca = (STATE.resolve() / "pki" / name for name in ("node.key", "node.crt", "ca.crt"))
    shell(f"""
        usr/bin/quorate pki init; usr/bin/quorate pki issue manifest.yaml
        usr/bin/quorate sign manifest.yaml --key admin; cp manifest.yaml* {STATE}/drop
        openssl pkey -in pki/nodes/m1/node.pem -out {key}; openssl x509 -in pki/nodes/m1/node.pem -out {certificate}
        cp pki/ca.crt {ca}; cp pki/ca.crt etc/ssl/certs/ca-certificates.crt
    """)
    (STATE / "drop/s3.credentials").write_text("aws_access_key_id=bench\naws_secret_access_key=bench\n")
    start(f"""usr/bin/s3 --port {ADDRESS}:443 --access bench --secret bench --cert {certificate} --key {key}
        posix --sidecar {store}/labels {store}/s3""")
    client, peer = f"https://{ADDRESS}:2379", f"https://{ADDRESS}:2380"
    start(f"""usr/bin/etcd --name m1 --quota-backend-bytes {8 << 30} --log-level fatal
        --cert-file {certificate} --key-file {key} --peer-cert-file {certificate} --peer-key-file {key}
        --listen-client-urls {client},http://127.0.0.1:2381 --advertise-client-urls {client}
        --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}""")
    shell("curl -s --noproxy '*' --retry 8 --retry-connrefused http://127.0.0.1:2381/health")


def control() -> str:
    time.sleep(20)
    return "no backup for 20 s"


def backup() -> str:
    began, peak_kib = time.monotonic(), 0
    command = ["usr/bin/quorate", "backup", "--root", str(Path.cwd()), "--json", "take"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as take:
        while take.poll() is None:
            # Not getrusage, which would count the restored etcd too.
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{take.pid}/status").read_text()):
                peak_kib = int(found[1])
            time.sleep(0.2)
        result = json.loads(take.communicate()[0])
    if not result["taken"]:
        sys.exit(f"no proven backup: {result}")
    return (
        f"snapshot of {result['taken']['snapshotBytes'] >> 20} MiB proven in {time.monotonic() - began:.0f} s, "
        f"peak memory {peak_kib / 1024:.1f} MiB"
    )


def repeat(step: Callable[[], object], pause_s: float, done: Event) -> tuple[list[float], int]:
    """Returns the sorted durations of the steps in milliseconds, and how many of them failed."""
    durations, failed = [], 0
    while not done.wait(pause_s):
        began = time.monotonic()
        try:
            step()
        except (RuntimeError, TimeoutError) as error:
            failed += 1
            print(f"the client failed: {error}", flush=True)
        durations.append((time.monotonic() - began) * 1000)
    return sorted(durations), failed


def measure(mib: int, work: Callable[[], str]) -> int:
    """Prints what a client sees during the work, and returns the number of its failed requests."""
    done = Event()
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(repeat, write, 0.02, done), pool.submit(repeat, compact, 1, done)]
        try:
            result = work()
        finally:
            done.set()
    (writes, failed_writes), (compactions, failed_compactions) = (client.result() for client in clients)
    failed = failed_writes + failed_compactions
    print(
        f"{mib} MiB: {result}; {len(compactions)} compactions, {len(writes)} writes, {failed} failed;",
        f"a write took {writes[len(writes) // 2]:.0f} ms (median), {writes[len(writes) * 99 // 100]:.0f} ms (p99),",
        f"{writes[-1]:.0f} ms (longest)",
        flush=True,
    )
    return failed


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    install = Path(__file__).resolve().parents[1] / "etcd/install.sh"
    etcd, s3 = (Path(shell(f"'{install}' {name}")) for name in ("forky", "s3"))
    if "QUORATE_ISOLATED" not in os.environ:
        os.environ["QUORATE_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])
    programs = {"quorate": Path(sys.argv[1]).resolve(), "etcd": etcd, "etcdutl": etcd.with_name("etcdutl"), "s3": s3}
    with (
        tempfile.TemporaryDirectory(dir="/var/tmp") as place,
        tempfile.TemporaryDirectory(dir="/dev/shm") as store,
        ExitStack() as servers,
    ):

        def start(line: str) -> None:
            servers.callback(servers.enter_context(subprocess.Popen(shlex.split(line), stdout=subprocess.DEVNULL)).kill)

        os.chdir(place)
        os.makedirs("usr/bin")
        for name, program in programs.items():
            Path("usr/bin", name).symlink_to(program)
        set_up(start, store)
        for mib in sorted(map(int, sys.argv[2:])) or [200, 2048]:
            fill(mib)
            if measure(mib, control) + measure(mib, backup):
                sys.exit("requests of the client failed")


if __name__ == "__main__":
    main()
