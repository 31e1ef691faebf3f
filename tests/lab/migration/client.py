"""Writes through the VIP 20 times a second until standard input ends, then reads everything back.

Fails if an acknowledged write is lost or two hosts answer ARP for the VIP. The gap is printed and not judged.
Usage, inside the lab: client.py kubernetes|etcd PORT CLIENT_PEM BRIDGE
"""

import base64
import itertools
import json
import os
import select
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from http.client import HTTPException, HTTPSConnection

KIND, PORT, PEM, BRIDGE = sys.argv[1:]
VIP = "10.20.0.100"
MAPS = "/api/v1/namespaces/default/configmaps"
acknowledged, idle = {}, []


@cache
def tls(_inode):
    """A scenario may replace the certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(PEM)
    return context


def call(path, body=None, timeout=5):
    """Reuses connections, as Kubernetes' clients do, and drops them all after an error."""
    try:
        connection = idle.pop()
    except IndexError:
        connection = HTTPSConnection(VIP, int(PORT), timeout=timeout, context=tls(os.stat(PEM).st_ino))
    try:
        connection.request("POST" if body else "GET", path, body and json.dumps(body))
        response = connection.getresponse()
        if response.status >= 300:
            raise HTTPException(response.read())
        answer = json.load(response)
    except (HTTPException, OSError):
        idle.clear()
        connection.close()
        raise
    idle.append(connection)
    return answer


def write(name):
    if KIND == "etcd":
        call("/v3/kv/put", {"key": base64.b64encode(name.encode()).decode()})
    else:
        call(MAPS, {"metadata": {"name": name}})
    acknowledged[name] = time.monotonic()


def stored():
    idle.clear()
    if KIND == "etcd":
        found = call("/v3/kv/range", {"key": "AA==", "range_end": "AA=="}, 60)
        return {base64.b64decode(pair["key"]).decode() for pair in found["kvs"]}
    return {item["metadata"]["name"] for item in call(MAPS, timeout=60)["items"]}


def holders(wire):
    """On veth links the answers have arrived when send returns."""
    mac, vip, found = wire.getsockname()[4], socket.inet_aton(VIP), set()
    while select.select([wire], [], [], 0)[0]:
        wire.recv(64)
    wire.send(b"\xff" * 6 + mac + bytes.fromhex("0806 0001 0800 0604 0001") + mac + bytes(10) + vip)
    while select.select([wire], [], [], 0)[0]:
        frame = wire.recv(64)
        if frame[:6] == mac and frame[28:32] == vip:
            found.add(frame[6:12])
    return len(found)


def main():
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    wire.bind((BRIDGE, 0x0806))
    start, counts = time.monotonic(), []
    with ThreadPoolExecutor(128) as pool:
        while not select.select([sys.stdin], [], [], max(0, start + len(counts) / 20 - time.monotonic()))[0]:
            pool.submit(write, f"w{time.time_ns()}")
            counts.append(holders(wire))
        end = time.monotonic()
    gap, at = max((b - a, a - start) for a, b in itertools.pairwise(sorted([start, *acknowledged.values(), end])))
    lost = acknowledged.keys() - stored()
    print(
        f"{end - start:.0f} s, {len(acknowledged)} of {len(counts)} writes acknowledged, {len(lost)} lost,",
        f"longest gap {gap * 1000:.0f} ms (after {at:.0f} s), at most {max(counts)} holder",
    )
    return bool(lost) or len(acknowledged) < len(counts) / 2 or max(counts) != 1


sys.exit(main())
