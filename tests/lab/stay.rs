//! `make lab` and `make cluster`: three masters that stay until they are told to go, and the verbs for them (`lab ssh m1`).

#![expect(clippy::disallowed_methods, reason = "a lab drives real programs by the real clock")]

mod harness;

use harness::control::{self, Door, Served};
use harness::isolation::{self, Side};
use harness::master::Master;
use harness::runner::World;
use harness::story::Story;
use harness::whole::{NEW, Whole};
use harness::{Lab, Programs, kube, tree};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// For everything that is awaited: far longer than it takes, so that only a fault reaches it.
const LIMIT: Duration = Duration::from_secs(150);

fn main() -> anyhow::Result<ExitCode> {
    let door = Programs::as_they_are()?.lab_directory().join("door");
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    if !words.is_empty() {
        return Ok(control::typed(&door, &words).map_or_else(refused, ExitCode::from));
    }
    let programs = Programs::beside_this()?;
    match isolation::side()? {
        Side::Impossible { why } => anyhow::bail!("the lab cannot run here: {why}"),
        Side::Outside(outside) => {
            if control::ask(&door, &["status"]).is_ok() {
                return Ok(refused(anyhow::anyhow!("a lab runs here already: 'lab stop' ends it")));
            }
            let story = Story::new();
            story.step("the BareOS image as a tree (built once, then kept)", tree::ensure)?;
            outside.run_inside()
        }
        Side::Inside(inside) => {
            let mut lab = Lab::furnish(inside, &programs)?;
            if std::env::var_os("LAB_CLUSTER").is_some() { cluster(&mut lab, &door) } else { stay(&mut lab, &door) }?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Writes it in one line: a backtrace is of no use to whoever typed a verb.
fn refused(error: anyhow::Error) -> ExitCode {
    eprintln!("{error:#}");
    ExitCode::FAILURE
}

fn stay(lab: &mut Lab, door: &Path) -> anyhow::Result<()> {
    let story = Story::new();
    let api = kube::kept();
    lab.desk.prepare_edited(|starter| if api.is_ok() { kube::with_api(starter) } else { starter.to_owned() })?;
    story.step("three systemd containers on one bridge", || lab.boot_all())?;
    story.step("a signed manifest and a node bundle for each", || lab.drop_everywhere())?;
    story.wait("one VIP and three healthy etcd voters", LIMIT, || lab.converged())?;
    match &api {
        Ok(programs) => {
            let what = format!("an API server of Kubernetes {} on each", kube::version(programs));
            story.step(&what, || lab.start_api_servers(programs))?;
        }
        Err(why) => story.say(&format!("SKIPPED the Kubernetes API server: {why}")),
    }
    story.wait("every status is fine", LIMIT, || lab.masters.iter().try_for_each(Master::status_is_fine))?;
    serve(lab, &Door::open(door)?, &story)
}

/// Sets the whole cluster up. It also stays if that fails, so that it can be examined.
fn cluster(lab: &mut Lab, door: &Path) -> anyhow::Result<()> {
    let (story, opened, mut desk) = (Story::new(), Door::open(door)?, lab.workstation()?);
    let whole = Whole::new(lab, &desk, NEW)?;
    let outcome = whole.set_up(lab, &mut desk).inspect_err(|error| println!("FAILED: {error:#}"));
    serve(lab, &opened, &story).and(outcome)
}

fn serve(lab: &mut Lab, opened: &Door, story: &Story) -> anyhow::Result<()> {
    let program = std::env::current_exe()?;
    story.chapter("The lab stays until 'lab stop' or Ctrl-C. In another terminal:");
    println!("alias lab={}\n{}", program.display(), control::VERBS);
    while opened.serve(lab)? == Served::On {}
    story.end("The lab is gone.");
    Ok(())
}
