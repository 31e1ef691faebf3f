"""Assemble control-plane and pause images in the format of `docker save`.

Usage: kubeadm config images list | images.py PROGRAM_DIRECTORY BUSYBOX OUTPUT [NAME...]
"""

import hashlib
import io
import json
import platform
import sys
import tarfile
from pathlib import Path

ARCHITECTURE, LOADER = {
    "x86_64": ("amd64", "/lib64/ld-linux-x86-64.so.2"),
    "aarch64": ("arm64", "/lib/ld-linux-aarch64.so.1"),
}[platform.machine()]


def add(archive: tarfile.TarFile, name: str, content: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(content)
    entry.mode = 0o755
    archive.addfile(entry, io.BytesIO(content))


def add_image(
    archive: tarfile.TarFile, tag: str, program: Path, arguments: list[str]
) -> dict[str, object]:
    """Add an image of one program, and return its entry for manifest.json."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as files:
        add(files, f"bin/{program.name}", program.read_bytes())
        # Position-independent Go programs need the loader, though no library.
        add(files, LOADER.lstrip("/"), Path(LOADER).read_bytes())
    return add_layers(archive, tag, [layer.getvalue()], {"Entrypoint": [program.name, *arguments]})


def add_layers(
    archive: tarfile.TarFile, tag: str, layers: list[bytes], settings: dict[str, list[str]]
) -> dict[str, object]:
    """Add an image of tar files, and return its entry for manifest.json."""
    digests = [add_once(archive, layer) for layer in layers]
    config = {
        "os": "linux",
        "architecture": ARCHITECTURE,
        "config": {"Env": ["PATH=/sbin:/bin"], **settings},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in digests]},
    }
    name = add_once(archive, json.dumps(config).encode())
    return {"RepoTags": [tag], "Config": name, "Layers": digests}


def add_once(archive: tarfile.TarFile, content: bytes) -> str:
    digest = hashlib.sha256(content).hexdigest()
    if digest not in archive.getnames():
        add(archive, digest, content)
    return digest


def main() -> None:
    programs, busybox, output = map(Path, sys.argv[1:4])
    names = sys.argv[4:] or ["kube-apiserver", "kube-controller-manager", "kube-scheduler"]
    tags = {tag.split("/")[-1].split(":")[0]: tag for tag in sys.stdin.read().split()}
    with tarfile.open(output, "w") as archive:
        images = [add_image(archive, tags["pause"], busybox, ["sleep", "3650d"])]
        for name in names:
            images.append(add_image(archive, tags[name], programs / name, []))
        add(archive, "manifest.json", json.dumps(images).encode())


if __name__ == "__main__":
    main()
