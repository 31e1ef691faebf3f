//! The client-go client of tests/kube/client: one HTTP/2 connection, with reads and writes in turn.

use crate::harness::clients::{ANSWER, ASK_EVERY, Asked, Request};
use crate::harness::network::VIP;
use crate::harness::{Lab, Programs, checkout, kube, must};
use anyhow::{Context as _, bail, ensure};
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread::{JoinHandle, spawn};
use std::time::{Duration, Instant};

/// Connections that may reach other API servers before one reaches the wanted one.
const MOST_CONNECTIONS: usize = 30;

/// The program and its pace.
#[derive(Debug)]
pub struct ClientGo {
    program: PathBuf,
    is_irregular: bool,
}

/// A client that runs.
#[derive(Debug)]
pub struct Running {
    child: Child,
    start: Instant,
    lines: JoinHandle<std::io::Result<Vec<String>>>,
}

/// The requests of a client.
#[derive(Debug)]
pub struct Seen {
    pub all: Asked,
    pub writes: Asked,
    /// The method and error of each failed request.
    pub errors: Vec<String>,
}

impl ClientGo {
    pub fn new(programs: &Programs, is_irregular: bool) -> Self {
        Self { program: programs.bench_directory().join("client-go"), is_irregular }
    }

    /// Builds the program. That needs Go and its module proxy, so it happens outside the lab.
    pub fn build(&self) -> anyhow::Result<()> {
        let mut go = Command::new("go");
        go.current_dir(checkout().join("tests/kube")).args(["build", "-o"]).arg(&self.program).arg("./client");
        must(&mut go).map(drop).context("cannot build the client; it needs Go")
    }

    /// Starts a client at this port of the VIP, whose connection ends at the API server of master `at`.
    pub fn start(&self, lab: &Lab, port: u16, at: usize) -> anyhow::Result<Running> {
        for _ in 0..MOST_CONNECTIONS {
            let mut child = Command::new(&self.program)
                .args([format!("-server=https://{VIP}:{port}"), format!("-token={}", kube::TOKEN)])
                .args([format!("-every={}ms", ASK_EVERY.as_millis()), format!("-limit={}ms", ANSWER.as_millis())])
                .args([format!("-irregular={}", self.is_irregular), "-ca".into()])
                .arg(lab.desk.api_server_ca_file())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()?;
            let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
            let reached: SocketAddr = lines.next().context("the client did not connect")??.parse()?;
            let running = Running { child, start: Instant::now(), lines: spawn(move || lines.collect()) };
            if reached.ip() == lab.masters[at].address {
                return Ok(running);
            }
            running.end()?;
        }
        bail!("no connection reached {}", lab.masters[at].name)
    }
}

impl Running {
    /// Ends the client, and returns what it saw.
    pub fn end(mut self) -> anyhow::Result<Seen> {
        drop(self.child.stdin.take());
        ensure!(self.child.wait()?.success(), "the client failed");
        let (mut all, mut writes, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        for line in self.lines.join().ok().context("a thread panicked")?? {
            let [begun, ended, method, outcome] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
                bail!("the client printed '{line}'");
            };
            let at = |micros: &str| micros.parse().map(|micros| self.start + Duration::from_micros(micros));
            let request = Request { begun: at(begun)?, ended: at(ended)?, answered: outcome == "ok" };
            all.push(request);
            writes.extend((method != "GET").then_some(request));
            errors.extend((!request.answered).then(|| format!("{method}: {outcome}")));
        }
        all.sort_by_key(|request| request.begun);
        writes.sort_by_key(|request| request.begun);
        Ok(Seen { all: Asked::of(&all), writes: Asked::of(&writes), errors })
    }
}
