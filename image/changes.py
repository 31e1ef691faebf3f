"""Compares the bills of materials of two image versions. It does no I/O."""

import re
from collections import defaultdict
from typing import Any


def previous(versions: list[str], current: str) -> str | None:
    """Returns the highest version below `current`, or else `current` if it was built before."""
    def order(version: str) -> str:
        return re.sub(r"\d+", lambda number: number[0].zfill(20), version)

    earlier = [version for version in versions if order(version) < order(current)]
    return max(earlier, key=order, default=current if current in versions else None)


def changes(old: dict[str, Any], new: dict[str, Any]) -> list[str]:
    """Returns a line for each change, with the parts of the image that have it."""
    before, after = contents(old), contents(new)
    parts = defaultdict(list)
    for part, name in sorted(before.keys() | after.keys()):
        was, now = (", ".join(sorted(side[part, name])) for side in (before, after))
        if was != now:
            change = f"{was} -> {now}" if was and now else f"{now} added" if now else f"{was} removed"
            parts[f"{name} {change}"].append(part)
    return [f"{', '.join(names)}: {change}" for change, names in parts.items()]


def contents(bill: dict[str, Any]) -> defaultdict[tuple[str, str], set[str]]:
    libraries = {component["bom-ref"]: component for component in bill["components"] if "purl" in component}
    versions = defaultdict(set)
    for part in bill["dependencies"]:
        for reference in libraries.keys() & part["dependsOn"]:
            versions[part["ref"], libraries[reference]["name"]].add(libraries[reference].get("version", "unknown"))
    return versions
