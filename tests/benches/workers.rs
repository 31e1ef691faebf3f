//! An unchanged `apply` and `status --all` with 200 and 1,000 workers, behind an `ssh` that takes 50 ms for each login.
//!
//! The hosts are those of the team simulation. The peer is `xargs`, which only logs in to each worker, eight at a time.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::disallowed_methods, clippy::print_stdout, dead_code)]

#[path = "../cli/verbs/site.rs"]
mod site;
#[path = "../cli/verbs/team"]
mod team {
    pub mod etcd;
    pub mod kubernetes;
    pub mod masters;
    pub mod packages;
    pub mod workers;
    pub mod world;
}

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use team::workers::{address, entry};
use team::world::{APPLY, World};

const LIMIT: Duration = Duration::from_secs(15);
const MOST_LOGINS: i32 = 8;

/// Returns the command's time, its peak memory in MB, and the most logins at once.
fn measure(world: &World, script: &str) -> (Duration, f64, i32) {
    let site = world.site.0.path();
    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_quorate")).parent().unwrap();
    let path = format!("{}:{}:{}", site.display(), programs.display(), std::env::var("PATH").unwrap());
    world.site.write("open", "");
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &format!("exec {script}")])
        .current_dir(site.join("a"))
        .stdin(Stdio::null())
        .stdout(Stdio::null());
    let (start, mut peak_kb) = (Instant::now(), 0.0);
    let mut child = shell.env("SITE", site).env("PATH", path).env("LOGIN_TIME", "0.05").spawn().unwrap();
    while child.try_wait().unwrap().is_none() {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        peak_kb = line.map_or(peak_kb, |it| it.split_whitespace().next().unwrap().parse().unwrap());
        std::thread::sleep(Duration::from_millis(10));
    }
    let took = start.elapsed();
    assert!(child.wait().unwrap().success(), "{script}");
    let open = fs::read_to_string(site.join("open")).unwrap();
    let counts = open.lines().scan(0, |count, line| {
        *count += if line == "+" { 1 } else { -1 };
        Some(*count)
    });
    (took, peak_kb / 1024.0, counts.max().unwrap())
}

fn cluster(count: usize) -> World {
    let world = World::with_kubernetes();
    let names: Vec<_> = (1..=count).map(|number| format!("w{number}")).collect();
    names.iter().for_each(|name| world.masters.add_worker(name));
    world.site.write("entries", names.iter().map(|name| entry(name) + "\n").collect::<String>());
    world.site.write("addresses", names.iter().map(|name| address(name) + "\n").collect::<String>());
    let skip: String = names.iter().map(|name| format!(" --skip {name}")).collect();
    world.site.run(&format!("cd a; (echo '  workers:'; cat ../entries) >>manifest.yaml; {APPLY}{skip}"));
    world.masters.settle(&Arc::new(world.in_force()));
    world
}

/// Gives the masters a real master's status, because the model's has too few fields for a page.
fn record_status(world: &World) {
    for master in ["m1", "m2", "m3"] {
        fs::write(
            world.masters.file(master, "recorded-status"),
            include_str!("../cli/status/cases/lab-fine/account.json"),
        )
        .unwrap();
    }
    let said = world.must("a", "quorate status --all");
    assert!(said.contains("3 of 3 voters healthy") && said.contains("workers are fine"), "{said}");
}

fn main() {
    let commands = [
        ("apply", APPLY),
        ("status --all", "quorate status --all"),
        ("xargs", "xargs -P8 -a ../addresses -I@ ssh @ true"),
    ];
    let [few, many] = [200, 1000].map(|count| {
        let world = cluster(count);
        commands.map(|(name, script)| {
            if name.starts_with("status") {
                record_status(&world);
            }
            let mut runs = [(); 3].map(|()| measure(&world, script));
            runs.sort_by_key(|run| run.0);
            let (took, memory, logins) = runs[1];
            println!(
                "{count:5} workers  {name:13} {:5.1} s {memory:5.1} MB  {logins} logins at once",
                took.as_secs_f64()
            );
            runs[1]
        })
    });
    for (few, many) in few.into_iter().zip(many).take(2) {
        assert!(few.0 <= LIMIT && many.0 <= few.0 * 5 && many.1 <= few.1 * 5.0 && few.2.max(many.2) <= MOST_LOGINS);
    }
}
