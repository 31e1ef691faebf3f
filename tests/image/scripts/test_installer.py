"""Runs the installer's choice of a disk on surveys, and its test for a blank disk on files."""

import base64
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

DISKS = Path(__file__).resolve().parents[3] / "image/mkosi.conf.d/disk/mkosi.extra/usr/lib/bareos/disks.sh"


def call(*words, survey=""):
    script = 'set -euo pipefail; . "$0"; "$@"'
    ran = subprocess.run(["bash", "-c", script, DISKS, *words], input=survey, text=True, capture_output=True, check=False)
    return ran.returncode, ran.stdout.strip()


def disk(name, gib=40, holds="blank"):
    return f"{name} {gib << 30} {holds} /dev/disk/by-path/pci-{name} /dev/disk/by-id/ata-{name} /dev/disk/by-id/wwn-{name}\n"


class Choice(unittest.TestCase):
    def test_it_takes_the_only_disk_that_fits(self):
        for selector, others in [
            ("auto", disk("sda", 39) + disk("sdc", holds="data")),
            ("/dev/disk/by-path/pci-sdb", disk("sda")),
            ("/dev/disk/by-id/*-sdb", disk("sda", holds="unreadable")),
        ]:
            self.assertEqual(call("choose", selector, "40", survey=others + disk("sdb")), (0, "sdb"))

    def test_it_never_erases_or_guesses(self):
        for selector, survey, reason in [
            ("auto", "\n", "No blank disk"),
            ("auto", disk("sda", 39) + disk("sdb", holds="data"), "No blank disk"),
            ("auto", disk("sda") + disk("sdb"), "Several disks fit: sda sdb"),
            ("auto", disk("sda", holds="unreadable") + disk("sdb"), "Several"),
            ("auto", disk("sda", holds="unreadable"), "cannot be read"),
            ("auto", disk("sda") + disk("sdb", holds="bareos"), "sdb holds BareOS"),
            ("/dev/disk/by-id/nvme-*", disk("sda"), "No disk matches"),
            ("/dev/disk/by-id/ata-*", disk("sda") + disk("sdb", holds="data"), "Several"),
            ("/dev/disk/by-id/ata-sda", disk("sda", holds="data") + disk("sdb"), "sda holds data"),
            ("/dev/disk/by-id/ata-sda", disk("sda", 39), "smaller than 40 GiB"),
        ]:
            code, said = call("choose", selector, "40", survey=survey)
            self.assertEqual(code, 1, said)
            self.assertIn(reason, said)

    def test_an_erased_disk_is_blank_unless_it_looks_encrypted(self):
        size, ends = 32 << 20, bytes(8_000_000)
        noise = os.urandom(size)
        for content, expected in [(b"\xff" * size, "blank"), (ends + noise[: size - 16_000_000] + ends, "blank"), (noise, "data")]:
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.write(content)
                self.assertEqual(call("content", file.name, str(size)), (0, expected))
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(noise)
            remedy = call("choose", "auto", "40", survey="\n")[1].split("'")[1]
            subprocess.run(remedy.replace("DEVICE", file.name).split(), check=True)
            self.assertEqual(call("content", file.name, str(size)), (0, "blank"))

    def test_data_without_a_signature_counts_at_both_ends(self):
        size = 64 << 20
        for offset, byte, expected in [(0, b"\0", "blank"), (1 << 20, b"x", "data"), (size - 1, b"x", "data")]:
            with tempfile.NamedTemporaryFile(buffering=0) as file:
                file.truncate(size)
                file.seek(offset)
                file.write(byte)
                self.assertEqual(call("content", file.name, str(size)), (0, expected))
        self.assertEqual(call("content", file.name, str(size)), (0, "unreadable"))


class Tpm(unittest.TestCase):
    def test_only_a_storage_key_that_power_cuts_cannot_lock_is_accepted(self):
        for attributes, expected in [("00030472", 0), ("00030072", 1), (None, 1)]:
            key = bytes.fromhex(f"81000001 0022 000b {'ff' * 32} 00000001 005a 0023 000b {attributes}") if attributes else b""
            token = f'{{"tpm2_srk":"{base64.b64encode(key).decode()}"}}'.replace("/", "\\/")
            script = 'set -euo pipefail; . "$0"; tpm_seals() { cat; }; tpm_works'
            command = ["bash", "-c", script, DISKS.with_name("luks.sh")]
            ran = subprocess.run(command, input=token, text=True, capture_output=True, check=False)
            self.assertEqual((ran.returncode, "storage key" in ran.stderr), (expected, bool(expected)), ran.stderr)
