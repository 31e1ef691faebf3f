#!/usr/bin/env python3
"""Times writes while a database of 2 GiB grows: unlocked, with etcd 3.5's own lock, and with quorate's.

Usage, as root: memory_lock.py ETCD QUORATE. It needs 8 GiB of memory, and keeps the data in a tmpfs.
"""

import base64
import contextlib
import json
import os
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

DATABASE = Path("/mnt/data/member/snap/db")
MIB = 1 << 20


@contextlib.contextmanager
def running(*command: str) -> Iterator[int]:
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.terminate()


@contextlib.contextmanager
def etcd(*flags: str) -> Iterator[int]:
    with running(sys.argv[1], "--data-dir=/mnt/data", f"--quota-backend-bytes={8192 * MIB}", *flags) as pid:
        wait = ["curl", "-sf", "--retry", "8", "--retry-all-errors", "http://127.0.0.1:2379/health"]
        subprocess.run(wait, check=True, stdout=subprocess.DEVNULL)
        yield pid


def grow(mebibytes: int, value_bytes: int) -> list[float]:
    """Returns the milliseconds of each write, in ascending order."""
    body = json.dumps({"key": "aw==", "value": base64.b64encode(b"x" * value_bytes).decode()}).encode()
    times = []
    for _ in range(mebibytes * MIB // value_bytes):
        start = time.monotonic()
        urllib.request.urlopen("http://127.0.0.1:2379/v3/kv/put", body, timeout=60).close()
        times.append(1000 * (time.monotonic() - start))
    return sorted(times)


def measure(lock: str) -> None:
    with contextlib.ExitStack() as stack:
        pid = stack.enter_context(etcd(f"--experimental-memory-mlock={lock == 'etcd'}"))
        if lock == "quorate":
            pid = stack.enter_context(running(sys.argv[2], "etcd", "lock-memory", str(DATABASE)))
        time.sleep(3)
        before = DATABASE.stat().st_size
        times: list[float] = []
        # Writes fill the free pages first.
        while DATABASE.stat().st_size < before + 48 * MIB:
            times = sorted(times + grow(16, MIB // 8))
        locked = int(Path(f"/proc/{pid}/status").read_text().split("VmLck:")[1].split()[0]) // 1024
        size, slowest = DATABASE.stat().st_size // MIB, [round(each) for each in times[-4:]]
        print(f"{lock}: {locked} of {size} MiB locked, median {times[len(times) // 2]:.0f} ms, slowest {slowest}")


def main() -> None:
    if "ISOLATED" not in os.environ:
        setup = 'ip link set lo up && mount -t tmpfs bench /mnt && exec "$@"'
        command = ["unshare", "--net", "--mount", "sh", "-c", setup, "-", sys.executable, *sys.argv]
        os.execvpe(command[0], command, {"ISOLATED": "1", "PATH": os.environ["PATH"]})
    with etcd("--snapshot-count=50"):
        grow(2048, MIB)
    for lock in ["none", "etcd", "quorate"] * 2:
        measure(lock)


if __name__ == "__main__":
    main()
