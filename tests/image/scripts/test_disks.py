"""Runs the scripts that protect /var on files: the partition entry's repair, and etcd's reserve."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

IMAGE = Path(__file__).resolve().parents[3] / "image"
RESTORE = IMAGE / "mkosi.conf.d/disk/initrd/usr/lib/bareos/restore-var"
RESERVE = IMAGE / "mkosi.profiles/kubernetes/mkosi.extra/usr/lib/bareos/reserve"
ID = "0123456789abcdef0123456789abcdef"


def run(*words, given=""):
    return subprocess.run(words, input=given, text=True, capture_output=True, check=True).stdout.strip()


class Disks(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.disk = self.folder / "disk"
        run("truncate", "--size=200M", self.disk)

    def table(self):
        return json.loads(run("sfdisk", "--json", self.disk))["partitiontable"]["partitions"]

    def test_a_lost_entry_returns_only_for_a_file_system_on_a_disk_that_has_booted(self):
        run("sfdisk", self.disk, given="label: gpt\nstart=2048, size=4104\n")
        self.assertEqual(run(RESTORE, self.disk, ID), "", "the space is blank")
        run("mkfs.ext4", "-q", "-E", f"offset={6152 * 512}", self.disk, "100M")
        self.assertEqual(run(RESTORE, self.disk, ""), "", "the disk is new or wiped")
        self.assertEqual(len(self.table()), 1)
        self.assertEqual(run(RESTORE, self.disk, ID), "2")
        entry = self.table()[1]
        self.assertEqual((entry["start"], entry["size"], entry["name"]), (6152, 403408, "quorate-var"))
        self.assertIn("ext4", run("blkid", "--probe", f"--offset={6152 * 512}", self.disk))

    @unittest.skipUnless(os.geteuid() == 0, "SKIPPED: mounting needs root")
    def test_a_pod_that_runs_as_root_cannot_take_the_reserve(self):
        script = """
            mount -o loop "$0" "$1"; install -d -o nobody "$1/data"; $2 nobody "$1/data" "$1/none" >/dev/null
            setpriv --bounding-set -sys_resource sh -c 'cat /dev/zero >"$0/filler"; sync; cat /dev/zero >>"$0/filler"' "$1" || true
            setpriv --reuid nobody --regid nogroup --clear-groups fallocate -l 5M "$1/data/log" && echo written || echo full
        """
        (self.folder / "var").mkdir()
        self.folder.chmod(0o755)
        for tool, expected in [("true", "full"), (RESERVE, "written")]:
            run("mkfs.ext4", "-qF", self.disk)
            said = run("unshare", "--mount", "sh", "-ec", script, self.disk, self.folder / "var", tool)
            self.assertEqual(said, expected, tool)
