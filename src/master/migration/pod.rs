//! Reads Kubernetes' YAML, and changes the etcd that an API server's static pod uses.

use super::{Error, Result};
use serde_json::{Value, json};

/// The directory in which reconcile places the API server's certificate for etcd.
const CERTIFICATES: &str = "/run/quorate/apiserver";
const VOLUME: &str = "quorate-etcd-client";
/// The flags that name quorate's etcd.
pub(super) const FLAGS: [(&str, &str); 4] = [
    ("--etcd-servers", "https://127.0.0.1:2379"),
    ("--etcd-cafile", "/run/quorate/apiserver/ca.crt"),
    ("--etcd-certfile", "/run/quorate/apiserver/apiserver-etcd-client.crt"),
    ("--etcd-keyfile", "/run/quorate/apiserver/apiserver-etcd-client.key"),
];

/// Reads a YAML document.
///
/// # Errors
/// It is no mapping.
pub fn parse(text: &str) -> Result<Value> {
    let read = serde_saphyr::from_str(text).map(Value::Object);
    read.map_err(|error| {
        Error::Refused(format!("its YAML cannot be read: {}", quorate_base::sanitize::line(&error.to_string())))
    })
}

pub(super) fn print(value: &Value) -> Result<String> {
    serde_saphyr::to_string(value).map_err(|error| Error::Failed(format!("cannot write YAML: {error}")))
}

/// Returns the words of a container's command line, with a shell's script split up.
pub(super) fn words(container: &Value) -> impl Iterator<Item = &str> {
    let lists = [&container["command"], &container["args"]].into_iter().filter_map(Value::as_array);
    lists.flatten().filter_map(Value::as_str).flat_map(str::split_whitespace)
}

/// Returns the variables that a container sets to a literal value.
pub(super) fn variables(container: &Value) -> impl Iterator<Item = (&str, &str)> {
    let pairs = container["env"].as_array().into_iter().flatten();
    pairs.filter_map(|it| Some((it["name"].as_str()?, it["value"].as_str().filter(|value| !value.contains("$("))?)))
}

/// Returns the container of `pod` that runs `program`. Its image counts only if it has no command of its own.
pub fn container<'a>(pod: &'a Value, program: &str) -> Option<&'a Value> {
    let runs = |container: &&Value| {
        let words: Vec<_> = words(container).collect();
        let begins = |at: usize| {
            at == 0 || ["exec", "&&", "--", "-c", "-ec"].contains(&words[at - 1]) || words[at - 1].ends_with(';')
        };
        let mut image = container["image"].as_str().unwrap_or_default().split(['/', ':', '@']);
        container["name"] == program
            || (0..words.len()).any(|at| begins(at) && words[at].rsplit('/').next() == Some(program))
            || (container["command"][0].is_null() && image.any(|part| part == program))
    };
    pod["spec"]["containers"].as_array()?.iter().find(runs)
}

/// Returns whether the pod uses quorate's etcd.
pub(super) fn is_repointed(text: &str) -> bool {
    text.contains(FLAGS[2].1)
}

/// Returns the pod with quorate's etcd and certificates.
pub fn repointed(text: &str) -> Result<String> {
    let mut pod = parse(text)?;
    let (at, _) = swap_flags(&mut pod, FLAGS.iter().map(|(flag, value)| json!(format!("{flag}={value}"))).collect())?;
    let add = |list: &mut Value, entry: Value| {
        let others = list.as_array().into_iter().flatten().filter(|it| it["name"] != VOLUME).cloned();
        *list = others.chain([entry]).collect();
    };
    let spec = &mut pod["spec"];
    add(
        &mut spec["containers"][at]["volumeMounts"],
        json!({ "name": VOLUME, "mountPath": CERTIFICATES, "readOnly": true }),
    );
    add(
        &mut spec["volumes"],
        json!({ "name": VOLUME, "hostPath": { "path": CERTIFICATES, "type": "DirectoryOrCreate" } }),
    );
    print(&pod)
}

/// Returns the pod with the etcd of `original`. Other changes since then are kept.
pub(super) fn restored(text: &str, original: &str) -> Result<String> {
    if repointed(original)? == text {
        return Ok(original.to_owned());
    }
    let mut pod = parse(text)?;
    swap_flags(&mut pod, swap_flags(&mut parse(original)?, Vec::new())?.1)?;
    print(&pod)
}

/// Replaces the etcd flags by `new`. Returns the index of their container, and the old ones.
fn swap_flags(pod: &mut Value, new: Vec<Value>) -> Result<(usize, Vec<Value>)> {
    let flag = |word: &Value| {
        FLAGS.iter().position(|(flag, _)| word.as_str().and_then(|it| it.split('=').next()) == Some(flag))
    };
    let containers = pod.pointer_mut("/spec/containers").and_then(Value::as_array_mut);
    for (at, container) in containers.into_iter().flatten().enumerate() {
        for key in ["command", "args"] {
            let Some(words) = container.get_mut(key).and_then(Value::as_array_mut) else { continue };
            if !words.iter().any(|word| flag(word) == Some(0)) {
                continue;
            }
            let mut is_value = false;
            let of_etcd = |word: &mut Value| {
                std::mem::replace(&mut is_value, FLAGS.iter().any(|(flag, _)| word == flag)) || flag(word).is_some()
            };
            let old = words.extract_if(.., of_etcd).collect();
            words.extend(new);
            return Ok((at, old));
        }
    }
    Err(Error::Refused("no container has '--etcd-servers' as a word of its 'command' or 'args'; write it so".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "# kept
spec:
  containers:
  - { name: scheduler, env: [{ name: A, value: 'on' }, { name: B, value: '010' }, { name: C, value: '' }] }
  - { name: apiserver, args: [--etcd-servers, 'http://127.0.0.1:2379', --etcd-prefix=/k, --v=1], resources: {} }
";

    #[test]
    fn only_the_etcd_flags_change_and_they_change_back() {
        let text = repointed(POD).unwrap();
        let containers = |text: &str| parse(text).unwrap()["spec"]["containers"].clone();
        assert_eq!(containers(&text)[0], containers(POD)[0]);
        assert_eq!(containers(&text)[0]["env"][0]["value"], "on");
        assert!(is_repointed(&text) && !text.contains("http://"), "{text}");
        assert_eq!(repointed(&text).unwrap(), text);
        assert_eq!(restored(&text, POD).unwrap(), POD);
        let edited = restored(&text.replace("--v=1", "--v=2"), POD).unwrap();
        assert_eq!(
            containers(&edited)[1]["args"],
            json!(["--etcd-prefix=/k", "--v=2", "--etcd-servers", "http://127.0.0.1:2379"])
        );
    }

    #[test]
    fn a_container_that_only_has_the_image_does_not_run_the_program() {
        for (command, runs) in [
            ("[]", true),
            ("[/usr/local/bin/etcd]", true),
            ("[sh, -c, 'sync; exec etcd --name=a']", true),
            ("[etcdctl, snapshot, save, /backup/etcd]", false),
        ] {
            let pod = parse(&format!("spec: {{ containers: [{{ name: a, image: 'r/etcd:3', command: {command} }}] }}"));
            assert_eq!(container(&pod.unwrap(), "etcd").is_some(), runs, "{command}");
        }
    }

    #[test]
    fn a_pod_without_the_flag_as_a_word_is_refused() {
        for text in ["", "[]", "spec: 1", "spec: { containers: [1, { command: [sh, -c, 'x --etcd-servers=y'] }] }"] {
            assert!(matches!(repointed(text), Err(Error::Refused(_))), "{text}");
        }
    }
}
