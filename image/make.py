"""Runs 'make image': builds with the site's stored settings, and stores them again if the build succeeds."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from settings import (
    LEGACY_ETCD,
    NAMES,
    History,
    Refusal,
    check_version,
    decide,
    is_release,
    series,
)

# Existing keys without this file count as those of a site that began with 0.5.0 or earlier.
KEYS_MARK = "newer-etcd"


def main() -> None:
    output = Path(os.environ.get("OUTPUT") or "target/image").resolve()
    file = output / "settings.json"
    stored = load(file)
    given = absolute({name: os.environ[name] for name in NAMES if name in os.environ}, Path.cwd())
    keys = Path((stored | given).get("KEYS") or "target/image/keys").absolute()
    history = History.STORED if stored else observe(output, keys)
    settings, notes = decide(given, stored, history, pins())
    notes += check_version(given, [it.name.removeprefix("bareos_").removesuffix(".efi") for it in kernels(output)])
    settings["KEYS"] = str(keys)
    check_paths(settings, bool(stored or kernels(output)))

    report = [f"note: {note}" for note in notes]
    shown = shlex.join(f"{name}={re.sub('://[^/]*@', '://***@', value)}" for name, value in settings.items())
    print(f"building with {shown}", *report, sep="\n", flush=True)
    try:
        build(settings, output)
    finally:
        if os.access(keys, os.W_OK) and not (keys / ".gitignore").exists():
            (keys / ".gitignore").write_text("*.key*\n")
    store(settings, file)
    if series(settings["ETCD"]) != LEGACY_ETCD and os.access(keys, os.W_OK):
        (keys / KEYS_MARK).write_text("An image with these keys has a newer etcd than 3.5, so a new OUTPUT needs ETCD.\n")
    # The notes again, after pages of mkosi's output.
    print(f"settings for the next build: {file}", *report, sep="\n")


def paths(settings: dict[str, str]) -> dict[str, Path]:
    names = ["TRUST", "KEYS", "HTTPS_CA"] + ([] if is_release(settings.get("KUBERNETES", "")) else ["KUBERNETES"])
    return {name: Path(settings[name]) for name in names if settings.get(name)}


def absolute(settings: dict[str, str], base: Path) -> dict[str, str]:
    # The output's path has no links either, so that 'store' recognises its neighbours.
    return settings | {
        name: os.path.abspath((base / path).parent.resolve() / path.name) for name, path in paths(settings).items()
    }


def load(file: Path) -> dict[str, str]:
    try:
        stored = json.loads(file.read_bytes())
        if not isinstance(stored, dict) or not re.fullmatch(r"\d+\.\d+(\.\d+)?", str(stored.get("ETCD"))):
            raise ValueError("it names no version in ETCD")
        for name, value in stored.items():
            if name not in NAMES or not isinstance(value, str):
                raise ValueError(f"'{name}' is no setting, or its value is not a string")
    except FileNotFoundError:
        return {}
    except ValueError as error:
        raise Refusal(f"cannot read '{file}': {error}; correct it, or move it away and give every variable") from error
    return absolute(stored, file.parent)


def store(settings: dict[str, str], file: Path) -> None:
    # Paths beside the output are relative to it, so that the site's folder can move.
    nearby = {
        name: f"./{os.path.relpath(path, file.parent)}"
        for name, path in paths(settings).items() if path.is_relative_to(file.parent.parent)
    }
    new = file.with_suffix(".new")
    # A URL may hold a password, and a web server may serve this folder.
    new.touch(mode=0o600)
    new.write_text(json.dumps(settings | nearby, indent=2, sort_keys=True) + "\n")
    new.replace(file)


def kernels(output: Path) -> list[Path]:
    return sorted(output.glob("bareos_*.efi"))


def observe(output: Path, keys: Path) -> History:
    """Returns the history of a site without settings. A kernel image holds its os-release as plain text."""

    def has(key: bytes) -> bool:
        return any(key in kernel.read_bytes() for kernel in kernels(output))

    if kernels(output) and not has(b"BAREOS_BUILD_DATE=") and not any(output.glob("bareos_*.cdx.json")):
        return History.LEGACY_KUBERNETES if has(b"KUBELET_VERSION=") else History.LEGACY
    used = (keys / "secure-boot.key").exists() and not (keys / "unused").exists()
    if any(output.glob("bareos_*")) or (used and (keys / KEYS_MARK).exists()):
        return History.UNKNOWN
    return History.LEGACY if used else History.NONE


def pins() -> dict[str, list[str]]:
    def pinned(files: str, module: str) -> list[str]:
        return [pin for file in sorted(Path("image").glob(files)) for pin in re.findall(module + r" v(\S+)", file.read_text())]

    return {"ETCD": pinned("etcd/*/go.mod", "etcd/server/v3"), "CONTAINERD": pinned("containerd/go.mod", "containerd/v2")}


def check_paths(settings: dict[str, str], has_built: bool) -> None:
    for name, path in paths(settings).items():
        if name == "KEYS":
            if has_built and not (path / "secure-boot.key").exists():
                raise Refusal(f"KEYS '{path}' has no secure-boot.key, and Secure Boot would refuse a new one: "
                              "give KEYS=DIR with the key of your earlier images, or another OUTPUT for a new site")
        elif name == "KUBERNETES":
            if not path.is_dir():
                raise Refusal(f"KUBERNETES '{path}' is no folder: give one, or a release like KUBERNETES=v1.37.3")
        elif not path.is_file():
            raise Refusal(f"{name} '{path}' is no file: give {name}=FILE with its full path")


def build(settings: dict[str, str], output: Path) -> None:
    environment = os.environ | settings

    def ask(*command: str) -> str:
        return subprocess.check_output(command, env=environment, text=True).rstrip("\n")

    architecture = settings.get("ARCHITECTURE", "")
    if is_release(settings.get("KUBERNETES", "")):
        environment["KUBERNETES"] = ask("image/fetch-kubernetes", settings["KUBERNETES"], architecture)
    programs = os.environ.get("PROGRAMS")
    if not programs:
        profile = settings.get("PROFILE", "release")
        ask("cargo", "build", "--quiet", "--profile", profile, "--bins")
        native = f"{os.environ.get('CARGO_TARGET_DIR') or 'target'}/{profile}"
        environment["INSTALLER"] = f"{native}/quorate"
        programs = ask("dist/programs", architecture) if architecture else native
    elif not all(Path(programs, name).is_file() for name in ("quorate", "quorate-vrrpd")):
        raise Refusal(f"PROGRAMS '{programs}' lacks quorate or quorate-vrrpd: put both there, or leave PROGRAMS out")
    command = ["image/build", programs, settings["TRUST"], str(output), f"--image-version={settings['VERSION']}"]
    subprocess.run(command, env=environment, check=True)


if __name__ == "__main__":
    try:
        main()
    except (Refusal, OSError) as error:
        sys.exit(f"make image: {error}")
    except subprocess.CalledProcessError as error:
        sys.exit(f"make image: {error.cmd[0]} failed (see above), so no setting was stored")
    except KeyboardInterrupt:
        sys.exit(130)
