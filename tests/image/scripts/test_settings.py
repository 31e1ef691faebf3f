"""Runs the real 'make image' in a copy of the clone whose image/build only records what it is given."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BUILD = """[ -z "$FAIL" ] || exit 1
mkdir -p "$3" "$KEYS"; touch "$KEYS/secure-boot.key"; ARGUMENTS="$2 $4" env >seen"""


class Settings(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.site = self.top / "my site"
        for file in ("tests/lab/prepare", "dist/prepare", "dist/version", "bin/quorate", "bin/quorate-vrrpd"):
            self.write(f"clone/{file}")
        self.write("clone/image/build", BUILD)
        self.write("clone/image/fetch-kubernetes", 'echo "$KUBERNETES_MIRROR fetched $1"')
        self.write("clone/image/containerd/go.mod", "containerd/v2 v2.3.8")
        for series in ("3.5", "3.6", "3.7"):
            self.write(f"clone/image/etcd/{series}/go.mod", f"etcd/server/v3 v{series}.9")
        for file in ("Makefile", "image/make.py", "image/settings.py"):
            shutil.copy(ROOT / file, self.top / "clone" / file)
        self.write("my site/signers")
        self.first = {"TRUST": self.site / "signers", "KEYS": self.site / "keys"}

    def write(self, name, text=""):
        file = self.top / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)

    def make(self, code, says, variables):
        variables = {"OUTPUT": self.site / "image", "PROGRAMS": "bin"} | variables
        result = subprocess.run(
            ["make", "-C", self.top / "clone", "image", *(f"{name}={value}" for name, value in variables.items())],
            env={"PATH": f"{Path(sys.executable).parent}:{os.defpath}"}, capture_output=True, text=True, check=False,
        )
        self.assertEqual(result.returncode, code, result.stderr)
        self.assertIn(says, result.stderr if code else result.stdout)
        self.assertNotIn("Traceback", result.stderr)

    def built(self, says="", **variables):
        self.make(0, says, variables)
        return dict(line.split("=", 1) for line in (self.top / "clone/seen").read_text().splitlines())

    def refused(self, says, **variables):
        self.make(2, says, variables)

    def test_the_next_version_has_the_same_settings_even_if_the_folder_moved(self):
        texts = {"PACKAGES": "lvm2 less", "MANIFEST_URL": "https://example.net/$a$(b)`c`'\";#&"}
        self.built(**self.first, **texts, KUBERNETES="v1.37.3", KUBERNETES_MIRROR="mirror")
        self.site = self.site.rename(self.top / "moved site")
        seen = self.built(VERSION=2)
        wanted = texts | {"ETCD": "3.6", "KUBERNETES": "mirror fetched v1.37.3", "KEYS": f"{self.site}/keys"}
        self.assertEqual({name: seen[name] for name in wanted}, wanted)
        self.assertEqual(seen["ARGUMENTS"], f"{self.site}/signers --image-version=2")
        self.refused("the last build was version 2")

    def test_an_empty_variable_removes_a_setting_but_keeps_the_etcd_series(self):
        self.assertEqual(self.built(**self.first, KUBERNETES=self.site, ETCD="3.5.10")["KUBERNETES"], str(self.site))
        self.built("KUBERNETES is no longer set", KUBERNETES="", ETCD="")
        seen = self.built()
        self.assertEqual((seen.get("KUBERNETES"), seen["ETCD"]), (None, "3.5"))

    def test_a_failed_or_refused_build_stores_nothing(self):
        self.built(**self.first)
        file = self.site / "image/settings.json"
        before = file.read_text()
        self.refused("no setting was stored", PACKAGES="typo", FAIL=1)
        self.refused("like KUBERNETES=v1.37.3", KUBERNETES="1.37.3")
        self.refused("like ETCD=3.6", ETCD="latest")
        self.refused("give CONTAINERD=2.3", CONTAINERD="2.4.0")
        self.refused("has no secure-boot.key", KEYS=self.site / "typo")
        self.assertEqual(file.read_text(), before)
        for damaged in ("", "{}", json.dumps(json.loads(before) | {"KUBERNETS": "v1.37.3"})):
            file.write_text(damaged)
            self.refused("cannot read", **self.first)

    def test_a_folder_of_0_5_0_keeps_kubernetes_and_its_etcd_series(self):
        self.write("my site/image/bareos_1.efi", "KUBELET_VERSION=v1.34.3")
        self.write("my site/keys/secure-boot.key")
        self.refused("KUBERNETES=DIR", **self.first)
        self.refused("KEYS=DIR", TRUST=self.first["TRUST"], KUBERNETES="")
        self.assertEqual(self.built("PACKAGES is not set", **self.first, KUBERNETES="")["ETCD"], "3.5")
        self.refused("ETCD=3.6 first", VERSION=2, ETCD="3.7")
        self.assertEqual(self.built("from 3.5 to 3.6", VERSION=2, ETCD="3.6")["ETCD"], "3.6")

    def test_a_site_without_settings_is_new_only_if_it_has_no_used_key_and_no_image(self):
        self.write("my site/keys/secure-boot.key")
        for output in ("one", "two"):
            self.assertEqual(self.built("stays at 3.5", **self.first, OUTPUT=self.site / output)["ETCD"], "3.5")
        self.write("my site/keys/unused")
        self.assertEqual(self.built(**self.first)["ETCD"], "3.6")
        (self.site / "keys/unused").unlink()
        self.refused("the series that yours runs", **self.first, OUTPUT=self.site / "three")
        (self.site / "image/settings.json").unlink()
        self.write("my site/image/bareos_1.efi", "BAREOS_BUILD_DATE=2027-01-01")
        self.refused("the series that yours runs", **self.first, KUBERNETES="")
        self.refused("has no secure-boot.key", **self.first | {"KEYS": "typo"}, KUBERNETES="", ETCD="3.6")

    def test_a_forgotten_version_replaces_no_image(self):
        self.built(**self.first)
        self.write("my site/image/bareos_1.efi")
        self.refused("give VERSION")
        self.built("replaces version 1", **self.first)

    def test_paths_through_a_link_move_with_the_site_and_passwords_are_not_printed(self):
        link = self.top / "link"
        link.symlink_to(self.site)
        self.built("https://***@m", TRUST=link / "signers", KEYS=link / "keys", KUBERNETES_MIRROR="https://u:p@m")
        self.site = self.site.rename(self.top / "moved")
        self.assertEqual(self.built()["KEYS"], f"{self.site}/keys")

    def test_a_stored_patch_holds_until_the_pin_is_newer(self):
        self.assertEqual(self.built("is older", **self.first, ETCD="3.6.10", CONTAINERD="2.3.7")["CONTAINERD"], "2.3.7")
        seen = self.built("2.3.8 replaces the stored CONTAINERD=2.3.7")
        self.assertEqual((seen["ETCD"], seen["CONTAINERD"]), ("3.6.10", "2.3"))
