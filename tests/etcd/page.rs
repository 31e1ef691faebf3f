//! The commands that docs/backup.md has a person type, as they stand there.

use crate::world::World;
use std::collections::HashMap;
use std::env;
use std::path::Path;
use std::process::Command;

/// Commands of that page for a master, and those that sign: scenarios of the lab run them.
const ELSEWHERE: [&str; 6] = [
    "quorate apply --key",
    "quorate apply --key KEY",
    "quorate backup decrypt FILE",
    "quorate backup take",
    "quorate kubernetes up",
    "quorate status",
];

/// The things that the words in capital letters stand for.
pub struct Named<'a> {
    pub store: &'a str,
    pub directory: &'a Path,
    pub backup: &'a str,
    pub key: &'a str,
}

/// Returns the page's commands in their order: lines of a block, and code within a sentence, which a line may break.
fn commands() -> Vec<String> {
    let page = include_str!("../../docs/backup.md");
    let parts = page.split("```").enumerate().flat_map(|(index, part)| match index % 2 {
        0 => part.split('`').skip(1).step_by(2).collect::<Vec<_>>(),
        _ => part.lines().collect(),
    });
    let commands = parts.map(|part| part.split_whitespace().collect::<Vec<_>>().join(" "));
    commands.filter(|command| command.starts_with("quorate ")).collect()
}

/// Types each on a workstation that has etcd's programs; returns what the last of each kind printed.
pub fn typed(world: &World, named: &Named<'_>) -> HashMap<String, String> {
    let programs = [world.etcd.parent().unwrap().to_owned()];
    let path = env::join_paths(programs.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap()))).unwrap();
    let directory = named.directory.to_str().unwrap();
    let mut printed = HashMap::new();
    for command in commands().iter().filter(|command| !ELSEWHERE.contains(&command.as_str())) {
        let words = command.split(' ').skip(1).map(|word| match word {
            "KEY" => named.key.to_owned(),
            word => word.replace("DIR", directory).replace("BACKUP.age", named.backup),
        });
        let mut words: Vec<String> = words.collect();
        if ["list", "fetch"].contains(&words[1].as_str()) {
            words.push(named.store.to_owned());
        }
        let ran = Command::new(env!("CARGO_BIN_EXE_quorate")).args(&words).env("PATH", &path).output().unwrap();
        let text = String::from_utf8_lossy(&ran.stdout).into_owned() + &String::from_utf8_lossy(&ran.stderr);
        println!("$ {command}\n{text}");
        assert!(ran.status.success(), "{command}: {text}");
        printed.insert(words[1].clone(), text);
    }
    printed
}
