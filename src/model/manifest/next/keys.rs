//! Adds an administrator's key to a manifest's text, or takes it out.

use super::{checked, entry, inserted};
use crate::manifest::Manifest;
use crate::manifest::parse::parse;
use crate::yaml::{self, Value};

const SSH_KEYS: [&str; 3] = ["spec", "host", "sshKeys"];
const RECIPIENTS: [&str; 3] = ["spec", "backup", "recipients"];

/// Returns whether `line` has this public `key`, which is a type and its Base64 text.
fn has(line: &str, key: &str) -> bool {
    line.split_whitespace().any(|word| Some(word) == key.split(' ').nth(1))
}

/// Returns the fields of `manifest` that list `key`.
pub fn fields_with(manifest: &Manifest, key: &str) -> Vec<String> {
    let logs_in = manifest.host.iter().flat_map(|host| &host.ssh_keys).any(|it| has(&it.line, key));
    let decrypts = manifest.backup.recipients.iter().any(|it| has(it, key));
    [(SSH_KEYS, logs_in), (RECIPIENTS, decrypts)].iter().filter(|it| it.1).map(|it| it.0.join(".")).collect()
}

/// Returns `text` with `key` in `spec.host.sshKeys` if it `logs_in`, and in `spec.backup.recipients` if that is set and the
/// key can decrypt.
pub fn with_key(text: &str, key: &str, name: &str, logs_in: bool) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let (listed, item) = (fields_with(&before, key), serde_json::to_string(&format!("{key} {name}")).ok()?);
    let mut text = text.to_owned();
    if !listed.contains(&SSH_KEYS.join(".")) && logs_in {
        text = inserted(&text, &SSH_KEYS, std::slice::from_ref(&item))
            .or_else(|| inserted(&text, &SSH_KEYS[..2], &[format!("sshKeys: [{item}]")]))
            .or_else(|| inserted(&text, &["spec"], &[format!("host: {{ sshKeys: [{item}] }}")]))?;
    }
    if !listed.contains(&RECIPIENTS.join("."))
        && !before.backup.recipients.is_empty()
        && key.starts_with("ssh-ed25519 ")
    {
        text = inserted(&text, &RECIPIENTS, &[item])?;
    }
    parse("", text.as_bytes()).is_ok().then_some(text)
}

/// Returns `text` without `key` in those two lists. None when the result would differ in anything else, or be invalid.
pub fn without_key(text: &str, key: &str) -> Option<String> {
    let mut wanted = parse("", text.as_bytes()).ok()?.manifest;
    wanted.host.iter_mut().for_each(|host| host.ssh_keys.retain(|it| !has(&it.line, key)));
    wanted.backup.recipients.retain(|it| !has(it, key));
    let mut text = text.to_owned();
    for path in [SSH_KEYS, RECIPIENTS] {
        while let Some(place) = item_with(&text, &path, key) {
            text.replace_range(place, "");
        }
    }
    checked(text, &wanted)
}

/// Returns the place of an item with `key`: its lines in block style, or itself and a comma in flow style.
fn item_with(text: &str, path: &[&str], key: &str) -> Option<yaml::Place> {
    let root = yaml::document(text).ok()?;
    let list = entry(&root, path)?.1;
    let Value::Sequence(items) = &list.value else { return None };
    let at = items.iter().position(|item| matches!(&item.value, Value::Text(line) if has(line, key)))?;
    let own = items[at].place.clone();
    if !text.get(list.place.start..)?.starts_with('[') {
        let end = text.get(own.end - 1..)?.find('\n').map_or(text.len(), |length| own.end + length);
        return Some(text.get(..own.start)?.rfind('\n')? + 1..end);
    }
    Some(match (items.get(at + 1), items[..at].last()) {
        (Some(next), _) => own.start..next.place.start,
        (None, Some(previous)) => previous.place.end..own.end,
        (None, None) => own,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trust::testing::key;

    fn public(seed: u8) -> String {
        key(seed).public_key().to_openssh().unwrap().trim().into()
    }

    #[test]
    fn a_key_comes_and_goes_in_each_style_and_the_rest_stays() {
        let (stays, other) = (public(1), public(2));
        for spec in [
            format!("  host:\n    sshKeys:\n      - \"{stays} a\"  # mine\n"),
            format!("  host: {{ sshKeys: [\"{stays}\"] }}\n  backup: {{ recipients: ['{stays}'] }}\n"),
            format!("  host:\r\n    sshKeys:\r\n    - {stays} a\r\n"),
        ] {
            let text = include_str!("../../../../spec/examples/three-masters.yaml")
                .replace("\nspec:\n", &format!("\nspec:\n{spec}"));
            let added = with_key(&text, &other, "b@site", true).unwrap();
            let fields = fields_with(&parse("", added.as_bytes()).unwrap().manifest, &other);
            assert_eq!(fields.len(), 1 + usize::from(spec.contains("backup")), "{added}");
            assert_eq!(with_key(&added, &other, "b@site", true).unwrap(), added);
            assert_eq!(without_key(&added, &other).unwrap(), text);
            assert!(!without_key(&added, &stays).unwrap().contains(&stays));
        }
    }
}
