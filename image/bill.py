"""Writes an image's bill of materials, and prints what changed since the previous version: bill.py FACTS OUTPUT

FACTS is the directory in which image/build has collected the reports of dpkg, Go and dist/sbom.
"""

import json
import shlex
import sys
from pathlib import Path
from typing import Any

import components
from changes import changes, previous
from components import Component


def main(facts: Path, output: Path) -> None:
    release = dict(word.split("=", 1) for word in shlex.split((facts / "os-release").read_text(), comments=True))
    packages = [
        package for tree in facts.glob("*.status") for package in components.debian(tree.read_text(), release["VERSION_ID"])
    ]
    if not packages:
        sys.exit("apt recorded no packages for the bill of materials: check image/mkosi.pkgmngr/etc/apt/apt.conf.d")
    parts = {"debian": packages, "quorate": list(components.rust(json.loads((facts / "crates.json").read_text())))}
    parts |= components.go((facts / "go-programs").read_text(), release.get("KUBELET_VERSION", ""))
    for part, libraries in parts.items():
        if not libraries:
            print(f"warning: Go cannot read the modules of {part}, so scanners will miss them; upstream's build lists them")
    bill = assemble(release, parts)
    print(compare(bill, release["IMAGE_VERSION"], output))
    file = output / f"bareos_{release['IMAGE_VERSION']}.cdx.json"
    file.write_text(json.dumps(bill, indent=1) + "\n")
    print(f"bill of materials: {file}")


def assemble(release: dict[str, str], parts: dict[str, list[Component]]) -> dict[str, Any]:
    """Returns the CycloneDX document, which is the same for the same packages on the same day."""
    listed = []
    dependencies = [{"ref": "bareos", "dependsOn": list(parts)}]
    for part, libraries in parts.items():
        unique = {f"{part}/{library['purl']}": library for library in libraries}
        listed.append({"bom-ref": part, "name": part} | describe(part, release["VERSION_ID"]))
        listed += [{"bom-ref": reference} | unique[reference] for reference in sorted(unique)]
        dependencies.append({"ref": part, "dependsOn": sorted(unique)})
    # Trivy refuses the type 'firmware'.
    image = {"bom-ref": "bareos", "type": "application", "name": "bareos", "version": release["IMAGE_VERSION"]}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": f"{release['BAREOS_BUILD_DATE']}T00:00:00Z", "component": image},
        "components": listed,
        "dependencies": dependencies,
        "compositions": [{"aggregate": "unknown", "dependencies": [part]} for part in parts if not parts[part]],
    }


def describe(part: str, debian: str) -> Component:
    """Returns the fields by which Grype and Trivy choose their advisories for a part."""
    if part == "debian":
        names = {"syft:distro:id": "debian", "syft:distro:versionID": debian}
        fields = {"type": "operating-system", "version": debian}
    else:
        names = {"aquasecurity:trivy:Type": "rustbinary" if part == "quorate" else "gobinary"}
        fields = {"type": "application"}
    return {**fields, "properties": [{"name": name, "value": value} for name, value in names.items()]}


def compare(bill: dict[str, Any], version: str, output: Path) -> str:
    files = {file.name.removeprefix("bareos_").removesuffix(".cdx.json"): file for file in output.glob("bareos_*.cdx.json")}
    earlier = previous(list(files), version)
    if earlier is None:
        return "no earlier bill of materials to compare with"
    try:
        lines = changes(json.loads(files[earlier].read_bytes()), bill)
    except (OSError, ValueError, KeyError, TypeError) as error:
        return f"warning: the changes are unknown, because '{files[earlier]}' cannot be read as a bill: {error}"
    return "\n  ".join([f"changes since version {earlier}:", *(lines or ["none"])])


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
