"""Assemble images from tar files: layers.py OUTPUT

Each input line is `TAG;LAYER...;ENTRYPOINT;COMMAND`.
"""

import json
import sys
import tarfile
from pathlib import Path

from images import add, add_layers

with tarfile.open(sys.argv[1], "w") as archive:
    entries = []
    for line in sys.stdin:
        (tag,), names, entrypoint, command = (field.split() for field in line.split(";"))
        layers = [Path(f"{name}.layer").read_bytes() for name in names]
        entries.append(add_layers(archive, tag, layers, {"Entrypoint": entrypoint, "Cmd": command}))
    add(archive, "manifest.json", json.dumps(entries).encode())
