#!/usr/bin/env python3
"""Measures one backup to S3 per database size, while a client writes and compacts every second.

usage, as root: tests/benches/backup.py QUORATE [MIB...]
"""

import base64
import itertools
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
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

ADDRESS = "192.0.2.11"
STATE = Path("var/lib/quorate")


def shell(script: str) -> str:
    return subprocess.check_output(["sh", "-ec", script], stdin=subprocess.DEVNULL, text=True).strip()


def call(verb: str, **request: object) -> Any:
    connection = HTTPConnection("127.0.0.1", 2381, timeout=120)
    connection.request("POST", f"/v3/kv/{verb}", json.dumps(request))
    answer = json.load(connection.getresponse())
    if "header" not in answer:
        raise RuntimeError(f"{verb}: {answer}")
    return answer


def put(key: str, size: int) -> int:
    name, value = (base64.b64encode(data).decode() for data in (key.encode(), os.urandom(size)))
    return int(call("put", key=name, value=value)["header"]["revision"])


def set_up(start: Callable[[str], object]) -> None:
    """Makes the current directory the root of a master, with its etcd and an S3 server."""
    masters = [{"name": f"m{n}", "address": f"192.0.2.1{n}", "identity": {"hostname": f"m{n}"}} for n in (1, 2, 3)]
    shell(f"""
        ip link set lo up; ip address add {ADDRESS} dev lo
        mkdir -p {STATE}/drop {STATE}/pki usr/lib/quorate/trust run/quorate etc/ssl/certs s3/backups labels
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
        posix --sidecar {Path.cwd()}/labels {Path.cwd()}/s3""")
    client, peer = f"https://{ADDRESS}:2379", f"https://{ADDRESS}:2380"
    start(f"""usr/bin/etcd --name m1 --quota-backend-bytes {8 << 30} --log-level fatal
        --cert-file {certificate} --key-file {key} --peer-cert-file {certificate} --peer-key-file {key}
        --listen-client-urls {client},http://127.0.0.1:2381 --advertise-client-urls {client}
        --listen-peer-urls {peer} --initial-advertise-peer-urls {peer}""")
    shell("curl -s --noproxy '*' --retry 8 --retry-connrefused http://127.0.0.1:2381/health")


def measure(mib: int) -> None:
    began, peak_kib, compactions = time.monotonic(), 0, 0
    command = ["usr/bin/quorate", "backup", "--root", str(Path.cwd()), "--json", "take"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as take:
        while take.poll() is None:
            # Not getrusage, which would count the restored etcd too.
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{take.pid}/status").read_text()):
                peak_kib = int(found[1])
            try:
                call("compaction", revision=max(put(f"busy/{n}", 1024) for n in range(10)))
                compactions += 1
            except (RuntimeError, TimeoutError) as error:
                print(f"after {time.monotonic() - began:.0f} s, the client failed: {error}", flush=True)
            time.sleep(1)
        result = json.loads(take.communicate()[0])
    if not result["taken"]:
        sys.exit(f"no proven backup: {result}")
    print(
        f"{mib} MiB: snapshot of {result['taken']['snapshotBytes'] >> 20} MiB proven in",
        f"{time.monotonic() - began:.0f} s, {compactions} compactions, peak memory {peak_kib / 1024:.1f} MiB",
        flush=True,
    )


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    install = Path(__file__).resolve().parents[1] / "etcd/install.sh"
    etcd, s3 = (Path(shell(f"'{install}' {name}")) for name in ("forky", "s3"))
    if "QUORATE_ISOLATED" not in os.environ:
        os.environ["QUORATE_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])
    programs = {"quorate": Path(sys.argv[1]).resolve(), "etcd": etcd, "etcdutl": etcd.with_name("etcdutl"), "s3": s3}
    with tempfile.TemporaryDirectory(dir="/var/tmp") as place, ExitStack() as servers:

        def start(line: str) -> None:
            servers.callback(servers.enter_context(subprocess.Popen(shlex.split(line), stdout=subprocess.DEVNULL)).kill)

        os.chdir(place)
        os.makedirs("usr/bin")
        for name, program in programs.items():
            Path("usr/bin", name).symlink_to(program)
        set_up(start)
        for have, mib in itertools.pairwise([0, *(sorted(map(int, sys.argv[2:])) or [200, 2048])]):
            for number in range(have, mib):
                put(f"bulk/{number}", 1 << 20)
            measure(mib)


if __name__ == "__main__":
    main()
