"""Compares suites.toml with the scenarios and files that exist."""

import re
import tomllib
import unittest
from pathlib import Path

CLONE = Path(__file__).resolve().parents[3]
SUITES = tomllib.loads((CLONE / "tests/suites/suites.toml").read_text())
LISTS = ("tests/lab/main.rs", "tests/lab/scenarios/mod.rs", "tests/image/main.rs")
# Benchmarks, and 'make image-arm64'.
IN_NO_SUITE = re.compile("measure_|a_master_on_arm64")


class Table(unittest.TestCase):
    def test_it_names_each_scenario_once(self):
        source = "".join((CLONE / name).read_text() for name in LISTS)
        written = re.findall(r"::(\w+),", "".join(re.findall(r"scenarios!\[.*?\];", source, re.DOTALL)))
        listed = [scenario for suite in SUITES.values() for scenario in suite.get("scenarios", [])]
        self.assertCountEqual(listed, [name for name in written if not IN_NO_SUITE.match(name)])

    def test_each_suite_has_steps_and_inputs_that_exist(self):
        steps = re.findall(r"^suite_([\w-]+)\(\)", (CLONE / "tests/run").read_text(), re.MULTILINE)
        self.assertCountEqual(steps, ["check", *SUITES])
        for name, suite in SUITES.items():
            self.assertEqual(suite["tier"], "extended" if suite.get("inputs") else "gate", name)
            self.assertEqual([path for path in suite.get("inputs", []) if not (CLONE / path).exists()], [], name)
