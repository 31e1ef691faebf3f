//! An arbiter's manifest and keys on the workstation.

use super::quorate;
use std::fs;
use std::path::Path;

fn expect(place: &Path, command: &str, code: i32, text: &str) -> String {
    let output = quorate(place, &command.split(' ').collect::<Vec<_>>());
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    let all = format!("{printed}{errors}").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.status.code() == Some(code) && all.contains(text), "{command}: {}: {all}", output.status);
    printed
}

#[test]
fn one_of_three_masters_may_be_an_arbiter_and_keeps_its_role() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path();
    expect(place, "init --masters 2", 3, "--arbiter NAME");
    expect(place, "init --arbiter m4", 2, "names no master");
    expect(place, "init --masters 2 --test --arbiter m2", 3, "two or four servers");
    let text = expect(place, "init --arbiter m3", 0, "name: m3, role: arbiter,");
    let sealed = text.replace("phase: genesis", "formed: { clusterId: \"00000000000000ab\" }");
    fs::write(place.join("before.yaml"), &sealed).unwrap();
    let next = sealed.replace("generation: 1", "generation: 2");
    let server = next.replace(" role: arbiter,", "");
    for (after, code, words) in [
        (next.replace("{ name: m2,", "{ name: m2, role: arbiter,"), 3, "at most one"),
        (server.clone(), 3, "the role of 'm3' changes"),
        (server.replace("{ name: m3", "{ name: m4"), 3, "the role of 'm3' changes"),
        (server.replace("m3", "m4").replace("0.13", "0.14"), 0, ""),
    ] {
        fs::write(place.join("after.yaml"), after).unwrap();
        expect(place, "check after.yaml --against before.yaml", code, words);
    }
    expect(place, "diff before.yaml after.yaml", 0, "joins as a server, and no arbiter is left");
}

#[test]
fn an_arbiter_gets_no_key_or_name_of_the_api() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path();
    let text = expect(place, "init --arbiter m1", 0, "");
    fs::write(
        place.join("manifest.yaml"),
        text + "  api: { serving: true }\n  networks: { services: [10.96.0.0/12] }\n",
    )
    .unwrap();
    expect(place, "pki init", 0, "");
    expect(place, "pki issue", 0, "");
    let bundles = || ["m1", "m2"].map(|it| fs::read_to_string(place.join(format!("pki/nodes/{it}/node.pem"))).unwrap());
    let first = bundles();
    assert_eq!(first.each_ref().map(|it| it.matches("BEGIN PRIVATE KEY").count()), [1, 3]);
    expect(place, "pki issue", 0, "");
    assert!(bundles() == first, "nothing was due");
    assert!(!expect(place, "kubeadm", 0, "10.20.0.12").contains("10.20.0.11"));
}
