"""Runs tests/suites/release-check and tests/run in a repository whose cargo is a stand-in with three scenarios."""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

CLONE = Path(__file__).resolve().parents[3]
# Each scenario ends as the file 'target/NAME' says, by default well.
CARGO = """#!/bin/bash
[[ $* != *--no-run* && $1 != build ]] || exit 0
passed=0 failed=0
for name in $(cat target/names 2>/dev/null || echo one two three); do
    if [[ " $PASSED_SCENARIOS " = *" $name "* ]]; then echo "test $name ... passed before" && continue; fi
    echo $name >>target/ran
    case $(cat target/$name 2>/dev/null) in
    fails) echo "test $name ... FAILED (6.0 s)" && failed=$((failed + 1)) && continue ;;
    skips) echo "SKIPPED: no peer" ;;
    interrupts) timeout 60 sh -c 'until grep -q FAILED tests/suites/checks/*; do sleep 0.1; done'
        kill -INT -"$(ps -o sid= $$ | xargs)"; sleep 60 ;;
    waits) echo $$ >target/waiting; exec sleep 120 ;;
    cleans) trap 'sleep 2; touch target/cleaned; exit 1' TERM; echo $$ >target/waiting; sleep 120 & wait ;;
    pauses) echo $$ >target/waiting; timeout 60 sh -c 'until test -e target/go; do sleep 0.1; done' ;;
    edits) echo changed >src/code ;;
    esac
    echo "test $name ... ok (90.0 s)" && passed=$((passed + 1))
done
echo "test result: ok. $passed passed; $failed failed; 0 ignored"
[ $failed = 0 ] && [ ! -e target/crash ]
"""
SUITES = """[drills]
tier = "{}"
inputs = ["src"]
scenarios = {}

[servers]
tier = "gate"
"""


class ReleaseCheck(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in ("Makefile", "Cargo.toml", ".gitignore", "dist/version", "tests/run", "tests/suites/release-check",
                     "tests/suites/count.awk", "tests/suites/skips"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(CLONE / name, self.root / name)
        for name, text in {"target/cargo": CARGO, "tests/lab/prepare": "#!/bin/sh\n", "src/code": ""}.items():
            self.write(name, text)
        self.list_scenarios("gate", "one")

    def list_scenarios(self, tier, names):
        self.write("tests/suites/suites.toml", SUITES.format(tier, names.split()))
        self.commit()

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def commit(self):
        script = "git init -q && git add . && git -c user.name=test -c user.email=test@example.net commit -qm test"
        subprocess.run(script, shell=True, cwd=self.root, check=True)

    def check(self, is_passed, ran, *variables):
        self.write("target/ran", "")
        environment = {"PATH": f"{self.root}/target:{os.environ['PATH']}"}
        done = subprocess.run(["make", "release-check", "SUITES=drills", *variables], cwd=self.root, env=environment,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                              start_new_session=True)
        self.assertEqual((done.returncode == 0, (self.root / "target/ran").read_text().split()), (is_passed, ran.split()),
                         done.stdout)
        return done.stdout

    def until(self, condition):
        deadline = time.monotonic() + 60
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)

    def test_only_a_failed_scenario_is_repeated_and_its_failure_stays_visible(self):
        self.write("target/two", "fails")
        self.assertRegex(self.check(False, "one two three"), r"\| drills \| two \| FAILED \| \w{8} \| 0\.1 \|")
        self.write("target/two", "")
        said = self.check(True, "two")
        self.assertIn("| two | passed, 1 earlier failure |", said)
        self.assertIn("| servers | | not run |", said)
        self.check(True, "")

    def test_a_skipped_scenario_is_no_pass(self):
        self.write("target/three", "skips")
        self.assertIn("| three | SKIPPED |", self.check(False, "one two three"))
        self.check(False, "one two three")
        self.assertIn("ALLOW_SKIPS changes", self.check(False, "", "ALLOW_SKIPS=1"))

    def test_a_step_that_fails_after_its_scenarios_is_repeated_whole(self):
        self.write("target/crash", "")
        self.check(False, "one two three")
        (self.root / "target/crash").unlink()
        self.check(True, "one two three")

    def test_the_gate_is_repeated_after_any_change(self):
        self.check(True, "one two three")
        self.write("units/a.service", "")
        self.assertIn("commit or stash", self.check(False, "", "SUITES=servers"))
        self.commit()
        self.check(True, "one two three")

    def test_the_word_gate_selects_its_suites_and_their_minutes_are_added_up(self):
        self.write("tests/suites/suites.toml", '[drills]\ntier = "gate"\n[servers]\ntier = "extended"\ninputs = ["src"]\n')
        self.commit()
        self.assertIn("drills 0, together 0\n1 of 2 suites have passed. Left: servers", self.check(True, "one two three", "SUITES=gate"))

    def test_an_extended_suite_is_repeated_only_after_a_change_to_its_inputs(self):
        self.list_scenarios("extended", "one")
        self.check(True, "one two three")
        for name, ran in (("units/a.service", ""), ("src/code", "one two three")):
            self.write(name, "changed")
            self.commit()
            self.check(True, ran)

    def test_its_scenarios_are_inputs_and_a_new_version_is_none(self):
        lock = 'name = "quorate-base"\nversion = "{}"\nname = "age"\nversion = "{}"\n'
        self.write("tests/lab/scenarios/first.rs", "fn one(")
        self.write("Cargo.lock", lock.format("0.7.0", "1"))
        self.list_scenarios("extended", "one")
        self.check(True, "one two three")
        self.write("Cargo.toml", re.sub('(?m)^version = ".*"', 'version = "99.0.0"', (CLONE / "Cargo.toml").read_text()))
        for name, text, ran in (
            ("Cargo.lock", lock.format("99.0.0", "1"), ""),
            ("Cargo.lock", lock.format("99.0.0", "2"), "one two three"),
            ("tests/lab/scenarios/first.rs", "fn one() {}", "one two three"),
        ):
            self.write(name, text)
            self.commit()
            self.check(True, ran)
        self.assertIn("CARGO_TARGET_DIR changes", self.check(False, "", "CARGO_TARGET_DIR=elsewhere"))

    def test_a_suite_passes_only_with_a_result_of_each_listed_scenario(self):
        self.list_scenarios("extended", "one")
        self.check(True, "one two three")
        self.list_scenarios("extended", "one four")
        self.assertIn("| drills | four | not run |", self.check(False, ""))
        self.write("target/names", "one two three four")
        self.check(True, "four")

    def test_no_result_is_recorded_once_the_tree_has_changed(self):
        # The check ends the suite at once, so a later scenario might or might not start.
        self.write("target/names", "one")
        self.write("target/one", "edits")
        self.assertIn("commit or stash", self.check(False, "one"))
        self.assertNotIn("one", next((self.root / "tests/suites/checks").iterdir()).read_text().split())

    def test_an_interrupted_repetition_does_not_keep_the_earlier_pass(self):
        self.check(True, "one two three")
        self.write("units/a.service", "")
        self.commit()
        self.write("target/one", "fails")
        self.write("target/two", "interrupts")
        self.check(False, "one two")
        self.check(False, "one two")

    def test_a_running_check_locks_out_a_second_one_and_ends_its_suite_when_terminated(self):
        self.write("target/one", "waits")
        self.write("target/waiting", "")
        environment = {"PATH": f"{self.root}/target:{os.environ['PATH']}"}
        with subprocess.Popen(["make", "release-check", "SUITES=drills"], cwd=self.root, env=environment,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as first:
            try:
                self.until((self.root / "target/waiting").read_text)
                self.assertIn("another release check runs", self.check(False, ""))
            finally:
                first.terminate()
        suite = Path("/proc", (self.root / "target/waiting").read_text().strip(), "exe")
        self.until(lambda: not suite.exists())
        self.write("target/one", "")
        self.check(True, "one two three")

    def signalled(self, scenario, number, *wrapper):
        """Starts a check, and sends it a signal during its first scenario."""
        self.write("target/one", scenario)
        self.write("target/waiting", "")
        environment = {"PATH": f"{self.root}/target:{os.environ['PATH']}"}
        check = self.enterContext(subprocess.Popen([*wrapper, "tests/suites/release-check", "drills"], cwd=self.root,
                                                   env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.until((self.root / "target/waiting").read_text)
        check.send_signal(number)
        return check

    def test_a_terminated_check_lasts_until_its_suite_has_cleaned_up(self):
        self.assertNotEqual(self.signalled("cleans", signal.SIGTERM).wait(), 0)
        self.assertTrue((self.root / "target/cleaned").exists())

    def test_a_check_under_nohup_survives_a_hang_up(self):
        check = self.signalled("pauses", signal.SIGHUP, "nohup")
        self.write("target/go", "")
        self.assertEqual(check.wait(), 0)

    def test_make_cannot_ignore_a_failure(self):
        self.write("target/one", "fails")
        self.check(True, "one two three", "--ignore-errors")
        self.check(False, "one")

    def test_a_name_that_runs_twice_is_repeated_if_either_run_failed(self):
        self.write("target/names", "one one")
        self.check(True, "one one")
        record = next((self.root / "tests/suites/checks").iterdir())
        record.write_text(record.read_text().replace("#2\tpassed", "#2\tFAILED").replace("-\tpassed", "-\tFAILED"))
        self.check(True, "one one")

    def test_a_merged_pass_of_older_code_hides_no_failure(self):
        self.check(True, "one two three")
        record = next((self.root / "tests/suites/checks").iterdir())
        older = record.read_text()
        self.write("src/code", "broken")
        self.commit()
        self.write("target/two", "fails")
        self.check(False, "one two three")
        record.write_text(record.read_text() + older)
        self.check(False, "two")
