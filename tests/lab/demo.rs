//! `make demo`: the whole way once, told while it happens.

#![expect(clippy::disallowed_methods, reason = "a demonstration drives real programs by the real clock")]

mod harness;

use anyhow::Context as _;
use harness::control;
use harness::isolation::{self, Side};
use harness::master::Master;
use harness::network::VIP;
use harness::observer::{Observer, Stamp};
use harness::runner::World;
use harness::story::{Story, seconds};
use harness::{Lab, Programs, kube, tree, wait};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// For everything that is awaited: far longer than it takes, so that only a fault reaches it.
const LIMIT: Duration = Duration::from_secs(120);

fn main() -> anyhow::Result<ExitCode> {
    let programs = Programs::beside_this()?;
    match isolation::side()? {
        Side::Impossible { why } => anyhow::bail!("the demo cannot run here: {why}"),
        Side::Outside(outside) => {
            let story = Story::new();
            story.chapter("The operating system");
            story
                .step("the BareOS image as a tree: Debian 13 with systemd and etcd (built once, then kept)", || {
                    tree::ensure()
                })?;
            outside.run_inside()
        }
        Side::Inside(inside) => {
            let story = Story::new();
            let mut lab = Lab::furnish(inside, &programs)?;
            let outcome = tell(&story, &mut lab);
            if outcome.is_err() {
                eprintln!("{}", lab.evidence());
            }
            outcome.map(|()| ExitCode::SUCCESS)
        }
    }
}

fn tell(story: &Story, lab: &mut Lab) -> anyhow::Result<()> {
    story.chapter("Image build: one command puts quorate into the tree");
    story.shown("quorate install --root image --trust allowed_signers", "");

    story.chapter("The administrator's desk: one manifest for all masters");
    let api = kube::kept();
    let edit = |starter: &str| if api.is_ok() { kube::with_api(starter) } else { starter.to_owned() };
    story.shown(&lab.desk.write_manifest(edit)?.0, "");

    story.chapter("Three masters boot, each with the same image and an empty /var");
    story.step("three systemd containers on one bridge", || lab.boot_all())?;

    story.chapter("One command issues the certificates, signs, delivers over SSH, and waits for etcd");
    let ssh = lab.desk.admit(&lab.masters)?;
    story.step("quorate apply --key admin", || lab.desk.quorate(&["apply", "--key", "admin", "--ssh-config", ssh]))?;
    match &api {
        Ok(programs) => {
            story.wait("one VIP and three healthy etcd voters", LIMIT, || lab.converged())?;
            let version = kube::version(programs);
            story.chapter(&format!("Kubernetes {version}: an API server on each master, as a unit of its own"));
            story.step("systemctl start kube-apiserver, on every master", || lab.start_api_servers(programs))?;
        }
        Err(why) => story.say(&format!("SKIPPED the Kubernetes API servers: {why}")),
    }
    story.wait(SETTLED, LIMIT, || settled(lab))?;
    let holder = lab.holder()?;

    story.chapter("The active master loses power");
    let observer = Observer::start()?;
    let start = Stamp::now()?;
    story.wait("the VIP answers before anything happens to it", LIMIT, || {
        observer.answered_since(start).ok_or_else(|| anyhow::anyhow!("no answer from {VIP} yet"))
    })?;
    let clients = match &api {
        Ok(_) => Some((Watching::start(story)?, User::start(story, lab)?)),
        Err(_) => None,
    };
    let killed = Stamp::now()?;
    let cut = Instant::now();
    let name = lab.masters[holder].name.clone();
    story.shown(&format!("lab off {name}"), &control::act(lab, &["off", &name])?);
    let failover = story.wait("another master announces the VIP and answers", LIMIT, || {
        observer.failover_since(killed).ok_or_else(|| anyhow::anyhow!("{VIP} is silent"))
    })?;
    drop(observer);
    if let Some((watch, user)) = clients {
        user.tell(story, cut)?;
        story.say(&watch.learned(cut)?);
    }
    story.say(&format!(
        "measured on the link: first gratuitous ARP after {}, first ping answered after {}",
        seconds(failover.announced),
        seconds(failover.answered)
    ));
    let successor = lab.holder()?;
    let gone = format!("{} does not answer", lab.masters[holder].name);
    lab.masters[successor].must("systemctl", &["start", "--no-block", "quorate-reconcile"])?;
    story.shown("systemctl start quorate-reconcile   # or wait 30 s for its timer", "");
    story.wait(&format!("the next run of reconcile on {}", lab.masters[successor].name), LIMIT, || {
        let text = said(lab, successor, "status")?;
        let first = text.lines().next().unwrap_or_default().to_owned();
        anyhow::ensure!(first.contains(&gone), "quorate status on {}: {first}", lab.masters[successor].name);
        Ok(())
    })?;
    show(story, lab, successor, "status")?;

    story.chapter("The master comes back by itself");
    story.step("lab heal: power on", || control::act(lab, &["heal"]))?;
    story.wait("one VIP, three healthy etcd voters, and a fine status on that master", LIMIT, || {
        lab.converged().and_then(|()| lab.masters[holder].status_is_fine())
    })?;
    let status = said(lab, holder, "status")?;
    story.shown(&format!("quorate status | head -1   # on {name}"), status.lines().next().unwrap_or_default());
    story.end("Done; the lab vanishes with this process.");
    Ok(())
}

/// A client of the API server at the VIP that waits in silence, as `kubectl get --watch` does.
struct Watching(JoinHandle<Instant>);

impl Watching {
    fn start(story: &Story) -> anyhow::Result<Self> {
        let path = "/api/v1/namespaces/default/configmaps?watch=true";
        let (watch, _) =
            wait::until("a watch through the VIP", LIMIT, |_, _| {}, || kube::watch_at(VIP.into(), path, LIMIT))?;
        story.say("a client watches ConfigMaps through the VIP, and nothing happens to them");
        // The masters tell each other once a second who is connected.
        std::thread::sleep(Duration::from_secs(2));
        Ok(Self(std::thread::spawn(move || {
            let _ = watch();
            Instant::now()
        })))
    }

    /// Returns how long after `cut` it knew that its server is gone.
    fn learned(self, cut: Instant) -> anyhow::Result<String> {
        let ended = self.0.join().map_err(|_| anyhow::anyhow!("the watch panicked"))?;
        let after = seconds(ended.saturating_duration_since(cut));
        Ok(format!("the idle watch was reset by the successor {after} after the power was cut, and connects anew"))
    }
}

/// A user who types the same kubectl again and again, at the VIP.
struct User {
    done: Arc<AtomicBool>,
    thread: JoinHandle<anyhow::Result<Vec<Typed>>>,
}

/// One kubectl: when it ended, and its last line.
struct Typed {
    ended: Instant,
    said: String,
    answered: bool,
}

/// As typed; no request waits for longer than a second.
const TYPED: &str = "get namespace default --no-headers --request-timeout=1s";

impl User {
    fn start(story: &Story, lab: &Lab) -> anyhow::Result<Self> {
        let words: Vec<&str> = TYPED.split(' ').collect();
        let mut kubectl = lab.kubectl(&words)?;
        let (done, first) = (Arc::new(AtomicBool::new(false)), kubectl.output()?);
        anyhow::ensure!(first.status.success(), "kubectl: {}", String::from_utf8_lossy(&first.stderr));
        story.say("a user asks with kubectl through the VIP, again and again");
        let end = Arc::clone(&done);
        let thread = std::thread::spawn(move || {
            let (mut typed, mut left, start) = (Vec::new(), 2, Instant::now());
            // Until two answers have come after the end was asked for.
            while left > 0 && start.elapsed() < LIMIT {
                let is_over = end.load(Ordering::Relaxed);
                let output = kubectl.output()?;
                let text = if output.status.success() { &output.stdout } else { &output.stderr };
                let said = String::from_utf8_lossy(text).trim().lines().last().unwrap_or_default().to_owned();
                typed.push(Typed { ended: Instant::now(), said, answered: output.status.success() });
                left -= i32::from(is_over && output.status.success());
            }
            anyhow::ensure!(left == 0, "kubectl's answers did not resume");
            Ok(typed)
        });
        // Some answers from before.
        std::thread::sleep(Duration::from_secs(1));
        Ok(Self { done, thread })
    }

    /// Shows what kubectl said around its longest time without an answer.
    fn tell(self, story: &Story, cut: Instant) -> anyhow::Result<()> {
        self.done.store(true, Ordering::Relaxed);
        let typed = self.thread.join().map_err(|_| anyhow::anyhow!("kubectl's user panicked"))??;
        let answers: Vec<usize> = (0..typed.len()).filter(|at| typed[*at].answered).collect();
        // A request that began before the cut may end just after it, so the first answer after the cut is no recovery.
        let pairs = answers.windows(2).map(|pair| (pair[0], pair[1])).filter(|(_, next)| typed[*next].ended > cut);
        let longest = pairs.max_by_key(|(last, next)| typed[*next].ended - typed[*last].ended);
        let (last, next) = longest.context("kubectl had no answer after the power was cut")?;
        let line = |typed: &Typed| {
            let (sign, time) = if typed.ended <= cut { ('-', cut - typed.ended) } else { ('+', typed.ended - cut) };
            format!("{sign}{:.2} s  {}", time.as_secs_f64(), typed.said)
        };
        let lines: Vec<String> = typed.iter().take(next + 2).skip(last).map(line).collect();
        story.shown(&format!("kubectl {TYPED}   # again and again; the power goes at 0"), &lines.join("\n"));
        let gap = typed[next].ended - typed[last].ended;
        story.say(&format!("kubectl's user had no answer for {}", seconds(gap)));
        Ok(())
    }
}

/// The state that is awaited before anything is shown: also that the probes have risen, which status waits for.
const SETTLED: &str = "one VIP, three healthy etcd voters, nothing left to plan, and every status fine";

fn settled(lab: &Lab) -> anyhow::Result<()> {
    lab.converged()?;
    lab.masters.iter().try_for_each(Master::status_is_fine)
}

/// Shows what `quorate VERB` prints on `master`: what a user who types it there would see, and nothing helps it.
fn show(story: &Story, lab: &Lab, master: usize, verb: &str) -> anyhow::Result<()> {
    story.shown(&format!("quorate {verb}   # on {}", lab.masters[master].name), &said(lab, master, verb)?);
    Ok(())
}

/// Runs a verb, whose exit code is its verdict and so may well be another one than 0.
fn said(lab: &Lab, master: usize, verb: &str) -> anyhow::Result<String> {
    let output = lab.masters[master].ask("quorate", &[verb])?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
