# Prints "PASSED FAILED SKIPPED" for the log of one step of tests/run, given its name in 'step' and exit code in 'code'.
# A skip counts as a failure unless tests/suites/skips lists it for this step, or ALLOW_SKIPS is set.
BEGIN {
    while ((getline line <"tests/suites/skips") > 0) if (sub("^" step " ", "", line)) allowed[line]
}
# A test that runs itself again in a namespace prints a result of its own: the last result of each program counts.
function count() {
    passed += last[4]; failed += last[6]; ignored += last[8]
    split("", last)
}
function skip(text, tests,    pattern, expected) {
    for (pattern in allowed) if (text ~ pattern) expected = 1
    if (expected || ENVIRON["ALLOW_SKIPS"]) { skipped += tests; return }
    failed += tests
    print "FAILED: unexpected skip in " step ": " text >"/dev/stderr"
}
/^ +Running / { count() }
/^test .* passed before$/ { earlier++ }
/^test result:/ { split($0, last); results++ }
# cargo counts a test that skips itself as passed.
/(^ *|\.\.\. )SKIPPED[ :]/ { skip($0, 1); passed-- }
END {
    count()
    if (ignored) skip(ignored " ignored", ignored)
    # A step that is no test program counts as one test; exit code 75 says that it cannot run here.
    if (!results && code == 0) passed++
    if (!results && code == 75) skip("exit code 75", 1)
    else if ((code != 0 || passed + skipped + earlier == 0) && !failed) failed = 1
    print (passed > 0 ? passed : 0), failed + 0, skipped + 0
}
