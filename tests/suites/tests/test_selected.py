"""Tests tests/suites/selected with a stand-in for cargo."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SELECTED = Path(__file__).resolve().parent.parent / "selected"


def selected(script):
    with tempfile.TemporaryDirectory() as directory:
        cargo = Path(directory, "cargo")
        cargo.write_text(f"#!/bin/sh\n{script}\n")
        cargo.chmod(0o755)
        environment = {**os.environ, "PATH": f"{directory}:{os.environ['PATH']}"}
        return subprocess.run([SELECTED, "filter"], env=environment, capture_output=True, text=True, check=False)


class Selected(unittest.TestCase):
    def test_both_streams_keep_their_order(self):
        run = selected("echo Running a >&2; echo 'test result: ok. 8 passed'; echo Running b >&2")
        self.assertEqual((run.returncode, run.stdout), (0, "Running a\ntest result: ok. 8 passed\nRunning b\n"))

    def test_an_empty_selection_fails(self):
        run = selected("echo 'test result: ok. 0 passed'")
        self.assertEqual((run.returncode, run.stderr), (1, "no test matches: cargo test filter\n"))

    def test_a_failure_after_a_pass_keeps_its_exit_code(self):
        self.assertEqual(selected("echo 'test result: ok. 8 passed'; exit 101").returncode, 101)
