//! `quorate check` accepts the example of every field in the reference.
//!
//! examples.json has parts of manifests, in which "?" stands for the schema's example of that field.

use super::{here, quorate};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;

/// Returns the fields for which the reference shows an example. It shows none for a list.
fn shown(schema: &Value, path: &str) -> Vec<String> {
    let fields = [&schema["properties"], &schema["items"]["properties"]].into_iter().filter_map(Value::as_object);
    let below = fields.flatten().flat_map(|(key, field)| shown(field, &format!("{path}.{key}")));
    below.chain(schema.get("examples").map(|_| path.to_owned())).collect()
}

/// Replaces each "?" and records its field. The example of a certificate is abridged, so `ca` takes its place.
fn fill(value: &mut Value, schema: &Value, path: &str, ca: &str, used: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (key, field) in fields {
                fill(field, &schema["properties"][key], &format!("{path}.{key}"), ca, used);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| fill(item, &schema["items"], path, ca, used)),
        Value::String(text) if text == "?" => {
            let example = schema["examples"][0].as_str().unwrap();
            *text = if example.ends_with('…') { ca } else { example }.to_owned();
            used.insert(path.to_owned());
        }
        _ => {}
    }
}

fn completed(part: &Value) -> Value {
    let master = |n| json!({ "name": format!("m{n}"), "address": format!("10.20.0.1{n}"), "interface": "?", "identity": { "hostname": format!("m{n}") } });
    let mut manifest = json!({
        "apiVersion": "quorate/v1",
        "kind": "ClusterManifest",
        "metadata": { "name": "?", "clusterId": "?", "generation": 2, "issuedAt": "?" },
        "spec": { "vip": { "addresses": ["10.20.0.100"], "interface": "?" }, "masters": ([1, 2, 3].map(master)) },
    });
    for (key, fields) in part.as_object().unwrap() {
        manifest[key].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    }
    manifest
}

#[test]
fn check_accepts_the_example_of_every_field() {
    let place = tempfile::tempdir().unwrap();
    let folder = place.path();
    fs::copy(here("spec/examples/three-masters.yaml"), folder.join("manifest.yaml")).unwrap();
    assert!(quorate(folder, &["pki", "init"]).status.success());
    let ca = fs::read_to_string(folder.join("pki/ca.crt")).unwrap();
    let schema: Value = serde_json::from_slice(&quorate(folder, &["schema"]).stdout).unwrap();
    let mut used = BTreeSet::new();
    for part in serde_json::from_str::<Vec<Value>>(include_str!("examples.json")).unwrap() {
        let mut manifest = completed(&part);
        fill(&mut manifest, &schema, "", &ca, &mut used);
        fs::write(folder.join("example.yaml"), format!("{manifest:#}")).unwrap();
        let output = quorate(folder, &["check", "example.yaml"]);
        assert!(output.status.success(), "{}", super::transcript(&output));
    }
    let (all, is_untested) = (shown(&schema, ""), |field: &&String| !used.contains(*field));
    assert!(all.len() > 50, "{all:?}");
    assert_eq!(all.iter().filter(is_untested).collect::<Vec<_>>(), [""; 0], "add them to examples.json");
}
