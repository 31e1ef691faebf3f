//! Plants a mutant in a copy of the tree and runs the tests of its subject.

use super::table::{MUTANTS, Mutant};
use anyhow::{Context, ensure};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

/// A mutant can turn a loop into one without an end. Ten times what the slowest subject took on two busy cores.
const PATIENCE: Duration = Duration::from_secs(600);

/// The fate of one mutant.
enum Fate {
    /// This test failed first; `None` if the test program died.
    Found(Option<String>),
    /// The tests did not end, or the process died: noticed, too.
    Hung,
    Survived,
}

/// Checks that the text of `mutant` stands exactly once in its file.
pub fn misplaced(mutant: &Mutant) -> anyhow::Result<()> {
    let file = root().join(mutant.file);
    let text = fs::read_to_string(&file).with_context(|| format!("cannot read {}", mutant.file))?;
    let times = text.matches(mutant.text).count();
    ensure!(times == 1, "{}: the text of '{}' stands {times} times in {}", mutant.name, mutant.text, mutant.file);
    ensure!(mutant.text != mutant.becomes, "{}: nothing is changed", mutant.name);
    Ok(())
}

/// Plants every mutant whose name or file contains `filter`; fails when one survives.
pub fn prove(filter: &str) -> anyhow::Result<ExitCode> {
    let chosen: Vec<_> =
        MUTANTS.iter().filter(|mutant| mutant.name.contains(filter) || mutant.file.contains(filter)).collect();
    ensure!(!chosen.is_empty(), "no mutant is called like '{filter}'");
    let place = root().join("target/mutants");
    let tree = place.join("tree");
    copy(&tree)?;
    for package in chosen.iter().map(|mutant| mutant.package).collect::<BTreeSet<_>>() {
        println!("building the unit tests of {package}");
        let built = tests_of(&tree, &place, package, &["--no-run"]).status()?;
        ensure!(built.success(), "the unit tests of {package} do not build without any mutant");
    }
    let (mut survivors, mut finders) = (0, BTreeSet::new());
    println!("| mutant | where | found by |\n|---|---|---|");
    for mutant in &chosen {
        misplaced(mutant)?;
        let file = tree.join(mutant.file);
        let sound = fs::read_to_string(&file)?;
        fs::write(&file, sound.replacen(mutant.text, mutant.becomes, 1))?;
        let fate = fate(&tree, &place, mutant);
        fs::write(&file, sound)?;
        let by = match fate? {
            Fate::Found(Some(test)) => {
                finders.insert((mutant.package, test.clone()));
                format!("`{test}`")
            }
            Fate::Found(None) => "a test program that died".to_owned(),
            Fate::Hung => "tests that no longer end".to_owned(),
            Fate::Survived => {
                survivors += 1;
                "**nothing: it survived**".to_owned()
            }
        };
        println!("| {} | `{}` | {by} |", mutant.name, mutant.file);
    }
    for (package, test) in finders {
        let passes = tests_of(&tree, &place, package, &[&test, "--", "--exact"]).output()?.status.success();
        ensure!(passes, "{test} fails without any mutant, so it found none");
    }
    println!("\n{} mutants, {} found, {survivors} survived", chosen.len(), chosen.len() - survivors);
    Ok(if survivors == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn fate(tree: &Path, place: &Path, mutant: &Mutant) -> anyhow::Result<Fate> {
    let built = tests_of(tree, place, mutant.package, &["--no-run"]).output()?;
    ensure!(
        built.status.success(),
        "{} does not compile, so it proves nothing:\n{}",
        mutant.name,
        String::from_utf8_lossy(&built.stderr)
    );
    let log = place.join("log");
    let mut tests = tests_of(tree, place, mutant.package, &[mutant.tests, "--", "--format=pretty"])
        .stdout(fs::File::create(&log)?)
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()?;
    let end = Instant::now() + PATIENCE;
    let status = loop {
        if let Some(status) = tests.try_wait()? {
            break status;
        }
        let failed = first_failure(&fs::read_to_string(&log)?);
        if failed.is_some() || Instant::now() >= end {
            // The whole group, or the test program would outlive cargo.
            killpg(Pid::from_raw(tests.id().try_into()?), Signal::SIGKILL)?;
            tests.wait()?;
            return Ok(if failed.is_some() { Fate::Found(failed) } else { Fate::Hung });
        }
        std::thread::sleep(Duration::from_millis(100));
    };
    let log = fs::read_to_string(&log)?;
    let ran = log.lines().find_map(|line| line.strip_prefix("running ")).unwrap_or("0 tests");
    ensure!(!ran.starts_with("0 "), "{}: '{}' names no test", mutant.name, mutant.tests);
    if status.success() {
        return Ok(Fate::Survived);
    }
    Ok(Fate::Found(first_failure(&log)))
}

fn first_failure(log: &str) -> Option<String> {
    log.lines().find_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED")).map(str::to_owned)
}

fn tests_of(tree: &Path, place: &Path, package: &str, arguments: &[&str]) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(tree).env("CARGO_TARGET_DIR", place.join("target")).env("CARGO_INCREMENTAL", "1");
    cargo.args(["test", "--quiet", "--lib", "--package", package]).args(arguments);
    cargo
}

/// Brings the copy up to date: what is under version control or about to be, with its times, so that cargo builds only
/// what changed.
fn copy(tree: &Path) -> anyhow::Result<()> {
    // Some tests keep their files there.
    fs::create_dir_all(tree.join("target"))?;
    let listed = Command::new("git")
        .current_dir(root())
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .output()
        .context("cannot run git")?;
    ensure!(listed.status.success(), "git does not list the files of this tree");
    let mut kept = Vec::new();
    for name in listed.stdout.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let name = Path::new(std::str::from_utf8(name)?);
        let (from, to) = (root().join(name), tree.join(name));
        // Deleted here and still listed.
        let Ok(content) = fs::read(&from) else { continue };
        kept.push(to.clone());
        if fs::read(&to).is_ok_and(|there| there == content) {
            continue;
        }
        fs::create_dir_all(to.parent().context("a file of the tree has a directory")?)?;
        fs::write(&to, content)?;
    }
    for stale in files(tree)?.into_iter().filter(|file| !kept.contains(file)) {
        fs::remove_file(stale)?;
    }
    Ok(())
}

fn files(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            found.extend(files(&entry.path())?);
        } else {
            found.push(entry.path());
        }
    }
    Ok(found)
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}
