"""Decides the settings of an image build from the given variables and the site's last build. It does no I/O."""

import re
from enum import Enum, auto

# The variables that are stored. PROGRAMS and GO_ROOT are not: they would keep a site on old programs.
NAMES = (
    "VERSION", "TRUST", "KEYS", "KUBERNETES", "KUBERNETES_MIRROR", "CRICTL", "CRICTL_MIRROR", "ETCD", "CONTAINERD",
    "PACKAGES", "HTTPS_CA", "MANIFEST_URL", "PROFILE", "ARCHITECTURE", "ENCRYPT", "UNATTENDED",
)
NEW_ETCD = "3.6"
# The only series in images of 0.5.0 and earlier.
LEGACY_ETCD = "3.5"
FORMS = {
    "VERSION": (r"[A-Za-z0-9][A-Za-z0-9._~^+-]*", "2"),
    "ETCD": (r"\d+\.\d+(\.\d+)?", NEW_ETCD),
    "CONTAINERD": (r"\d+\.\d+(\.\d+)?", "2.3.9"),
    "ARCHITECTURE": (r"x86-64|arm64", "arm64"),
    "MANIFEST_URL": (r"https://\S+", "https://example.net/manifest.yaml"),
    "ENCRYPT": (r"yes|no", "yes"),
    # No kernel name such as /dev/sda: those change between boots.
    "UNATTENDED": (r"auto|/dev/disk/by-(id|path)/[A-Za-z0-9#+.:=@_*?-]+", "auto or UNATTENDED='/dev/disk/by-id/nvme-Samsung*'"),
}


class Refusal(Exception):
    """The build cannot start. The text gives the cause and the remedy."""


class History(Enum):
    """What the output folder and the keys show of a site's earlier builds."""

    NONE = auto()
    STORED = auto()
    LEGACY = auto()
    LEGACY_KUBERNETES = auto()
    UNKNOWN = auto()


def decide(
    given: dict[str, str], stored: dict[str, str], history: History, pins: dict[str, list[str]]
) -> tuple[dict[str, str], list[str]]:
    """Returns the settings to build with, and notes for the operator. An empty variable removes its setting."""
    settings = {name: value for name, value in (stored | given).items() if value}
    if "TRUST" not in settings:
        raise Refusal("no TRUST is given or stored: give TRUST=FILE, the allowed_signers for this image, "
                      "or OUTPUT=DIR, the folder of your last build")
    for name, (form, example) in FORMS.items():
        if name in settings and not re.fullmatch(form, settings[name]):
            raise Refusal(f"{name} '{settings[name]}' is not valid: write it like {name}={example}")
    if not given.get("VERSION") and stored.get("VERSION", "1") != "1":
        raise Refusal(f"the last build was version {stored['VERSION']}: give VERSION, a higher one for an upgrade")
    settings.setdefault("VERSION", "1")
    notes = adopt(given, history)

    before = LEGACY_ETCD if history in (History.LEGACY, History.LEGACY_KUBERNETES) else series(stored.get("ETCD", ""))
    settings.setdefault("ETCD", before or NEW_ETCD)
    for name, releases in pins.items():
        if name in settings:
            settings[name], said = choose_release(name, settings[name], name in given, releases)
            notes += said
    notes += check_etcd_step(before, series(settings["ETCD"]))
    if "CRICTL" not in given and series(settings.get("KUBERNETES", "")) != series(stored.get("KUBERNETES", "")):
        settings.pop("CRICTL", None)
    notes += [f"{name} is no longer set" for name, value in stored.items() if value and name not in settings]
    kept = [name for name in stored if name in settings and name not in {*given, "ETCD", "KEYS", "VERSION"}]
    if kept:
        notes.append(f"kept from the last build: {', '.join(kept)}")
    return settings, notes


def check_version(given: dict[str, str], built: list[str]) -> list[str]:
    """Keeps a forgotten VERSION from replacing a published image. A repeated first command, with TRUST, may do that."""
    version = given.get("VERSION")
    if not version and built and (built != ["1"] or "TRUST" not in given):
        raise Refusal(f"OUTPUT has version {', '.join(built)} already: give VERSION, a higher one for an upgrade")
    if (version or "1") in built:
        return [f"this build replaces version {version or 1}; masters that run it need a higher VERSION"]
    return []


def adopt(given: dict[str, str], history: History) -> list[str]:
    """Makes a site that has built before, and has no settings, state those that its masters cannot do without."""
    if history in (History.NONE, History.STORED):
        return []
    missing = []
    if "KUBERNETES" not in given and history is not History.LEGACY:
        missing.append("KUBERNETES=RELEASE or KUBERNETES=DIR, or KUBERNETES= for an image without it")
    if history is History.UNKNOWN and not given.get("ETCD"):
        missing.append(f"ETCD={NEW_ETCD} for a new cluster, or the series that yours runs "
                       f"(ETCD={LEGACY_ETCD} with an image of quorate 0.5.0 or earlier)")
    if missing:
        raise Refusal("\n  ".join(["images or keys exist already, but OUTPUT has no settings.json. Add:", *missing]))
    stays = f"images or keys exist already, so etcd stays at {LEGACY_ETCD}; for a new cluster, add ETCD={NEW_ETCD}"
    return ([] if given.get("ETCD") else [stays]) + [
        f"{name} is not set; if your last image had it, build again with it"
        for name in ("KUBERNETES", "PACKAGES", "HTTPS_CA", "MANIFEST_URL") if name not in given
    ]


def choose_release(name: str, wanted: str, asked: bool, pins: list[str]) -> tuple[str, list[str]]:
    """Returns `wanted`, or its series if the pinned release has overtaken a stored one."""
    pin = next((pin for pin in pins if series(pin) == series(wanted)), None)
    if pin is None:
        choices = " or ".join(f"{name}={series(pin)}" for pin in pins)
        raise Refusal(f"{name} '{wanted}' is of no series that this quorate builds: give {choices}")
    if wanted == series(wanted) or numbers(wanted) >= numbers(pin):
        return wanted, []
    if asked:
        return wanted, [f"{name}={wanted} is older than quorate's {pin}, and holds for this build only"]
    return series(pin), [f"quorate's {pin} replaces the stored {name}={wanted}"]


def check_etcd_step(before: str, after: str) -> list[str]:
    """Refuses to skip a series, because no member would start."""
    if before in ("", after):
        return []
    major, minor = numbers(before)
    if numbers(after) > [major, minor + 1]:
        raise Refusal(f"etcd cannot go from {before} to {after}: build and roll out ETCD={major}.{minor + 1} first")
    if numbers(after) < [major, minor]:
        return [f"etcd goes back from {before} to {after}, which cannot start once all members have run {before}"]
    return [f"etcd goes from {before} to {after}: read 'Upgrade etcd' in docs/upgrades.md before the rollout"]


def is_release(text: str) -> bool:
    """Tells a Kubernetes release from a folder."""
    return re.fullmatch(r"v1\.\d+\.\d+(-[a-z]+\.\d+)?", text) is not None


def series(version: str) -> str:
    return ".".join(version.split(".")[:2])


def numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]
