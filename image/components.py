"""Turns what dpkg, Go and dist/sbom report into CycloneDX components. It does no I/O."""

import re
from collections.abc import Iterator
from email.parser import HeaderParser
from typing import Any
from urllib.parse import quote, urlencode

Component = dict[str, Any]


def library(kind: str, name: str, version: str, **qualifiers: str) -> Component:
    purl = f"pkg:{kind}/{quote(name)}" + (f"@{quote(version)}" if version else "")
    if qualifiers:
        purl += "?" + urlencode(sorted(qualifiers.items()))
    return {"type": "library", "name": name, "purl": purl} | ({"version": version} if version else {})


def debian(status: str, release: str) -> Iterator[Component]:
    """Reads dpkg's status file. Advisories name source packages: Grype reads them in the purl, Trivy in properties."""
    for paragraph in status.strip().split("\n\n"):
        fields = HeaderParser().parsestr(paragraph)
        if fields["Status"].endswith(("not-installed", "config-files")):
            continue
        name, version = fields["Package"], fields["Version"]
        origin = fields.get("Source", name)
        # The kernel's advisories are filed under 'linux', not 'linux-signed-amd64'.
        if "-signed" in origin:
            origin = fields.get("Built-Using", origin).split(",")[0]
        source, _, source_version = origin.partition(" ")
        source_version = source_version.strip("(= )") or version
        upstream = source if source_version == version else f"{source}@{source_version}"
        package = library("deb/debian", name, version, arch=fields["Architecture"], distro=f"debian-{release}", upstream=upstream)
        yield package | {"properties": [
            {"name": "aquasecurity:trivy:SrcName", "value": source},
            {"name": "aquasecurity:trivy:SrcVersion", "value": source_version},
        ]}


def go(report: str, kubernetes: str) -> dict[str, list[Component]]:
    """Reads the output of 'go version -m', and returns the modules of each program, or none if they are unknown."""
    programs: dict[str, list[Component]] = {}
    for line in report.splitlines():
        if heading := re.match(r"(\S.*): go([\w.]+)", line):
            program = heading[1].rpartition("/")[2]
            modules = programs[program] = [library("golang", "stdlib", f"v{heading[2]}")]
        elif line.endswith(": unknown"):
            programs[line.removesuffix(": unknown").rpartition("/")[2]] = []
        elif module := re.match(r"\t(mod|dep|=>)\t([^\t]+)\t?(\S*)", line):
            kind, name, version = module.groups()
            if kind == "=>":
                replaced = modules.pop()
                if name.startswith((".", "/")):
                    name = replaced["name"]
            if version in ("(devel)", "v0.0.0", ""):
                version = ""
                # Kubernetes builds its own modules from one tree, so Go records no version for them.
                if program.startswith("kube") and name.startswith("k8s.io/"):
                    version = kubernetes if name == "k8s.io/kubernetes" else kubernetes.replace("v1.", "v0.", 1)
            modules.append(library("golang", name, version))
    for modules in programs.values():
        # GitHub files etcd's advisories under its root module, which no program links, and Trivy compares names.
        servers = [module for module in modules if module["name"] == "go.etcd.io/etcd/server/v3"]
        modules += [library("golang", "go.etcd.io/etcd/v3", server.get("version", "")) for server in servers]
    return programs


def rust(bill: dict[str, Any]) -> Iterator[Component]:
    """Reads the output of dist/sbom."""
    for crate in [bill["metadata"]["component"], *bill["components"]]:
        details = {key: crate[key] for key in ("licenses", "hashes") if key in crate}
        yield library("cargo", crate["name"], crate["version"]) | details
