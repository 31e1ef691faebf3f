"""Runs image/bill.py on small reports of dpkg, Go and dist/sbom."""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

BILL = Path(__file__).resolve().parents[3] / "image/bill.py"
GO = """bin/kubelet: go1.26.8
\tmod\tk8s.io/kubernetes\t(devel)\t
\tdep\tk8s.io/api\tv0.0.0
\t=>\t./staging/src/k8s.io/api\t(devel)\t
\tdep\texample.net/old\tv1.0.0
\t=>\texample.net/fork\tv2.0.0+incompatible\th1:x
bin/crictl: go1.25.1-X:nodwarf5
\tmod\tsigs.k8s.io/cri-tools\t(devel)\t
"""
CRATES = {"metadata": {"component": {"name": "quorate", "version": "0.5.0"}}, "components": [{"name": "ring", "version": "0.17.1"}]}


def package(name, version, more=""):
    return f"Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {version}\n{more}\n"


class Bill(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def build(self, version, root, go=GO):
        facts = {
            "os-release": f'VERSION_ID="13"\nIMAGE_VERSION="{version}"\nKUBELET_VERSION=v1.37.3\nBAREOS_BUILD_DATE=2027-01-01',
            "1.status": root,
            "2.status": package("dmsetup", "2:1.02-2+b1", "Source: lvm2 (2.03-2)\n"),
            "go-programs": go,
            "crates.json": json.dumps(CRATES),
        }
        for name, text in facts.items():
            (self.folder / name).write_text(text)
        return subprocess.check_output([sys.executable, "-B", BILL, self.folder, self.folder], text=True).splitlines()[:-1]

    def test_components_have_the_names_under_which_advisories_are_filed(self):
        self.build(1, package("linux-image", "6.12-1", "Source: linux-signed-amd64 (6.12+1)\nBuilt-Using: linux (= 6.12-1)\n"))
        components = json.loads((self.folder / "bareos_1.cdx.json").read_text())["components"]
        self.assertCountEqual([component["purl"] for component in components if "purl" in component], [
            "pkg:deb/debian/linux-image@6.12-1?arch=amd64&distro=debian-13&upstream=linux",
            "pkg:deb/debian/dmsetup@2%3A1.02-2%2Bb1?arch=amd64&distro=debian-13&upstream=lvm2%402.03-2",
            "pkg:cargo/quorate@0.5.0",
            "pkg:cargo/ring@0.17.1",
            "pkg:golang/stdlib@v1.26.8",
            "pkg:golang/k8s.io/kubernetes@v1.37.3",
            "pkg:golang/k8s.io/api@v0.37.3",
            "pkg:golang/example.net/fork@v2.0.0%2Bincompatible",
            "pkg:golang/stdlib@v1.25.1",
            "pkg:golang/sigs.k8s.io/cri-tools",
        ])

    def test_etcd_also_has_the_name_of_its_root_module(self):
        self.build(1, package("a", 1), "bin/etcd: go1.26.8\n\tdep\tgo.etcd.io/etcd/server/v3\tv3.6.5\th1:x\n")
        components = json.loads((self.folder / "bareos_1.cdx.json").read_text())["components"]
        self.assertIn("pkg:golang/go.etcd.io/etcd/v3@v3.6.5", [component.get("purl") for component in components])

    def test_changes_are_those_since_the_next_lower_version(self):
        self.assertEqual(self.build(9, package("a", 1)), ["no earlier bill of materials to compare with"])
        self.assertEqual(self.build(12, package("a", 1)), ["changes since version 9:", "  none"])
        self.build(10, package("a", 2) + package("b", 1))
        self.assertEqual(self.build(11, package("a", 3) + package("c", 1), GO.replace("1.26.8", "1.26.9")), [
            "changes since version 10:",
            "  debian: a 2 -> 3",
            "  debian: b 1 removed",
            "  debian: c 1 added",
            "  kubelet: stdlib v1.26.8 -> v1.26.9",
        ])

    def test_a_program_that_go_cannot_read_is_marked_unknown(self):
        self.assertIn("cannot read the modules of kubectl", self.build(1, package("a", 1), "bin/kubectl: unknown\n")[0])
        bill = json.loads((self.folder / "bareos_1.cdx.json").read_text())
        self.assertEqual(bill["compositions"], [{"aggregate": "unknown", "dependencies": ["kubectl"]}])

    def test_a_damaged_bill_leaves_the_changes_unknown(self):
        (self.folder / "bareos_1.cdx.json").write_text("{")
        self.assertIn("the changes are unknown", self.build(2, package("a", 1))[0])
