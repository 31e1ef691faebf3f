"""Print the machine's idle share and its busiest programs once a second, until the file `ended` exists.

Each line has the time, the number of page faults that read the disk, then NAME=PERCENT of all processors.
"""

import collections
import contextlib
import pathlib
import time


def sample():
    ticks = {}
    for stat in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            process, _, rest = (stat / "stat").read_text(errors="replace").rpartition(") ")
            ticks[stat.name] = (process.partition("(")[2].replace(" ", "_"), sum(map(int, rest.split()[11:13])))
    machine = [int(count) for count in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    return ticks | {name: (name, machine[at]) for name, at in [("idle", 3), ("iowait", 4), ("steal", 7)]}, sum(machine)


def major_faults():
    return int(dict(line.split() for line in pathlib.Path("/proc/vmstat").read_text().splitlines())["pgmajfault"])


(before, start), faults = sample(), major_faults()
for _ in range(7200):
    if pathlib.Path("ended").exists():
        break
    time.sleep(1)
    now, end = sample()
    used = collections.Counter()
    for pid, (name, count) in now.items():
        used[name] += count - before.get(pid, (name, 0))[1]
    shares = [("idle", used.pop("idle")), *used.most_common(8)]
    earlier, faults = faults, major_faults()
    columns = (f"{name}={100 * count // (end - start)}" for name, count in shares)
    print(f"{time.time():.1f} faults={faults - earlier}", *columns, flush=True)
    before, start = now, end
