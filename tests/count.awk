# Prints "PASSED FAILED SKIPPED" for the log of one step of tests/run, whose exit code is in the variable 'code'.
# A test that runs itself again in a namespace prints a result of its own: the last result of each program counts.
function count() {
    passed += last[4]; failed += last[6]; skipped += last[8]
    split("", last)
}
/^ +Running / { count() }
/^test result:/ { split($0, last); results++ }
# cargo counts a test that skips itself as passed.
/^ *SKIPPED[ :]/ { skips++ }
END {
    count()
    # A step that is no test program counts as one test; exit code 75 says that it cannot run here.
    if (!results) { print (code == 0), (code != 0 && code != 75), (code == 75); exit }
    if ((code != 0 || passed + skipped == 0) && !failed) failed = 1
    print passed - skips, failed, skipped + skips
}
