//! Lists what other programs can rely on in one version of quorate, one fact per line.

use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

/// These calls run in the unpacked archive of a release.
const CALLS: [&str; 13] = [
    "check manifest.yaml",
    "check allowed_signers",
    "check missing",
    "diff manifest.yaml manifest.yaml",
    "verify manifest.yaml --trust allowed_signers",
    "verify manifest.yaml --trust allowed_signers --threshold 2",
    "sign manifest.yaml --key admin",
    "pki issue manifest.yaml --renew",
    "tolerance 5",
    "tolerance 2",
    "backup list backups",
    "install --root tree --trust allowed_signers --check",
    "install --root tree --trust allowed_signers",
];

pub fn of(program: &Path, place: &Path) -> BTreeSet<String> {
    let run = |line: &str| Command::new(program).args(line.split(' ')).current_dir(place).output().unwrap();
    let mut facts = verbs_and_flags(&String::from_utf8(run("completions bash").stdout).unwrap());
    fs::create_dir_all(place.join("tree/usr/lib")).unwrap();
    fs::write(place.join("tree/usr/lib/os-release"), "ID=debian\n").unwrap();
    for call in CALLS {
        let output = run(&format!("{call} --json"));
        facts.insert(format!("exit {call}: {}", output.status.code().unwrap()));
        fields(&format!("json {call}: "), &serde_json::from_slice(&output.stdout).unwrap_or_default(), &mut facts);
    }
    let files =
        Command::new("find").args(["tree", "!", "-type", "d", "-printf", "path /%P\n"]).current_dir(place).output();
    facts.extend(String::from_utf8(files.unwrap().stdout).unwrap().lines().map(str::to_owned));
    for name in ["manifest", "plan", "status"] {
        let root = serde_json::from_slice(&run(&format!("schema {name}")).stdout).unwrap();
        schema(&format!("schema {name}"), &root, &root, &mut facts);
    }
    if run("varlink --help").status.success() {
        for interface in
            varlink(program, &json!({ "method": "org.varlink.service.GetInfo" }))["interfaces"].as_array().unwrap()
        {
            let method = "org.varlink.service.GetInterfaceDescription";
            let answer = varlink(program, &json!({ "method": method, "parameters": { "interface": interface } }));
            let lines = answer["description"].as_str().unwrap().lines().map(str::trim);
            let declared = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
            facts.extend(declared.map(|line| format!("varlink {interface} {line}")));
        }
    }
    facts
}

/// Reads the completion script: a `case` label for each verb, followed by the words that it takes.
fn verbs_and_flags(script: &str) -> BTreeSet<String> {
    let lines: Vec<&str> = script.lines().map(str::trim).collect();
    let mut facts = BTreeSet::new();
    for pair in lines.windows(2).filter(|pair| !pair[0].contains("__help")) {
        if let (Some(verb), Some(words)) = (pair[0].strip_suffix(')'), pair[1].strip_prefix("opts=")) {
            let verb = verb.replace("__subcmd", "").replace("__", " ");
            let words = words.trim_matches('"').split_whitespace().filter(|word| !word.starts_with(['<', '[']));
            facts.extend(words.map(|word| format!("usage {verb} {word}")));
        }
    }
    facts
}

fn fields(at: &str, value: &Json, facts: &mut BTreeSet<String>) {
    let kind = match value {
        Json::Null => return,
        Json::Object(map) => return map.iter().for_each(|(key, value)| fields(&format!("{at}.{key}"), value, facts)),
        Json::Array(items) => return items.iter().for_each(|item| fields(&format!("{at}[]"), item, facts)),
        Json::Bool(_) => "boolean",
        Json::Number(_) => "number",
        Json::String(_) => "string",
    };
    facts.insert(format!("{at} {kind}"));
}

fn schema(at: &str, node: &Json, root: &Json, facts: &mut BTreeSet<String>) {
    for (keyword, value) in node.as_object().into_iter().flatten() {
        let each = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        match keyword.as_str() {
            "type" => facts.extend(each.iter().map(|kind| format!("{at} {}", kind.as_str().unwrap()))),
            "enum" | "const" => facts.extend(each.iter().map(|word| format!("{at} = {word}"))),
            "oneOf" | "anyOf" | "allOf" => each.iter().for_each(|part| schema(at, part, root, facts)),
            "$ref" => schema(at, root.pointer(&value.as_str().unwrap()[1..]).unwrap(), root, facts),
            "items" | "additionalProperties" => schema(&format!("{at}[]"), value, root, facts),
            "properties" => {
                value
                    .as_object()
                    .unwrap()
                    .iter()
                    .for_each(|(key, part)| schema(&format!("{at}.{key}"), part, root, facts));
            }
            _ => {}
        }
    }
}

fn varlink(program: &Path, call: &Json) -> Json {
    let (mut client, served) = UnixStream::pair().unwrap();
    write!(client, "{call}\0").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert!(Command::new(program).arg("varlink").stdin(OwnedFd::from(served)).status().unwrap().success());
    let mut answer = String::new();
    client.read_to_string(&mut answer).unwrap();
    serde_json::from_str::<Json>(answer.trim_end_matches('\0')).unwrap()["parameters"].take()
}
