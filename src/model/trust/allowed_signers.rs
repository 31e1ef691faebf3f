//! One line of allowed_signers (ssh-keygen(1), "ALLOWED SIGNERS"), read strictly.
//!
//! A line that is not understood completely is not used: a misspelt restriction must not become no restriction. It is
//! never laxer than ssh-keygen (`tests/cli/manifest/openssh.rs` asks it), and stricter in these points: times end in `Z`,
//! because a host's time zone is not known when a key is written down; certificate authorities are never trusted,
//! because a manifest is signed by a key and not by a certificate; principals are plain names and patterns, because any
//! principal counts here: one after `!`, and one that reads like an option, are no names.

use super::keyring::{Signer, has_second_key};
use super::moment;
use jiff::Timestamp;

/// Decodes one line: principals, options, key type, key, comment. Also returns the first rule for new input that it
/// breaks.
pub(super) fn signer(line: &str) -> Result<(Signer, Option<String>), String> {
    if line.contains('\0') && line.starts_with('\u{fffd}') {
        return Err("it is not UTF-8; save the list as UTF-8".into());
    }
    let (name, rest) = field(line)?;
    if is_key_type(name) {
        return Err("it begins with the key; a name goes before it: 'ops@site ssh-ed25519 …'".into());
    }
    let mut objections: Vec<String> = principals(name).err().into_iter().collect();
    let name = quorate_base::sanitize::line(name.trim_matches('"'));
    // As ssh-keygen does: what is not a key type is options.
    let (first, after_first) = field(rest)?;
    let (options, key) = if is_key_type(first) { (None, rest) } else { (Some(first), after_first) };
    let (key_type, blob) = key.trim_start().split_once([' ', '\t']).ok_or("it has no key")?;
    if !is_key_type(key_type) {
        return Err(match options {
            Some(options) => format!("'{}' is neither a key type nor followed by one", options.escape_debug()),
            None => "it has no key".into(),
        });
    }
    let key = super::public_key::lenient(&format!("{key_type} {}", blob.trim().replace('\t', " ")))
        .map_err(|error| format!("its key cannot be read ({})", quorate_base::sanitize::line(&error.to_string())))?
        .key_data()
        .clone();
    let mut signer = Signer { line: String::new(), name, key, namespaces: None, valid_after: None, valid_before: None };
    if let Some(options) = options {
        read_options(options, &mut signer, &mut objections)?;
    }
    if let (Some(after), Some(before)) = (signer.valid_after, signer.valid_before)
        && before <= after
    {
        return Err("its 'valid-before' is not after its 'valid-after'".into());
    }
    if has_second_key(line) {
        objections.push("it holds several keys; write one signer per line (in YAML below '|', not '>')".into());
    }
    Ok((signer, objections.into_iter().next()))
}

/// Returns the principals of a line, as ssh-keygen has them; what cannot be a list of names is refused.
fn principals(field: &str) -> Result<&str, String> {
    let name = match field.strip_prefix('"') {
        Some(quoted) => quoted.strip_suffix('"').ok_or("its principals have a quote in the middle")?,
        None => field,
    };
    if name.contains(['\u{fffd}', '\0']) {
        return Err("it is not UTF-8; save the list as UTF-8".into());
    }
    // White space that is no blank ends the field for ssh-keygen.
    if name.chars().any(char::is_control) {
        return Err("its principals have characters that cannot be seen".into());
    }
    for principal in name.split(',') {
        let shown = principal.escape_debug();
        let option = principal.split('=').next().unwrap_or_default();
        if name.contains('=') || OPTIONS.iter().any(|known| known.eq_ignore_ascii_case(option)) {
            return Err(format!(
                "it begins with '{shown}' and has no name; a name goes first: 'ops@site {shown} ssh-ed25519 …'"
            ));
        }
        if principal.starts_with('!') {
            return Err(format!("'{shown}' is a negated pattern; name the signers themselves, for example 'ops@site'"));
        }
        if principal.trim().is_empty() || principal.contains('"') {
            return Err(
                "one of its principals is empty or has a quote in it; write them like 'ops@site,ops@home'".into()
            );
        }
        if principal.len() > MOST_PATTERN {
            return Err(format!("one of its principals has more than {MOST_PATTERN} bytes"));
        }
    }
    Ok(name)
}

/// OpenSSH reads longer patterns as ones that match nothing, and their whole list with them (match.c).
const MOST_PATTERN: usize = 1000;

/// The words that sshd(8) and ssh-keygen(1) know as options of a key: a line that begins with one has no name.
const OPTIONS: [&str; 25] = [
    "agent-forwarding",
    "cert-authority",
    "command",
    "environment",
    "expiry-time",
    "from",
    "namespaces",
    "no-agent-forwarding",
    "no-port-forwarding",
    "no-pty",
    "no-touch-required",
    "no-user-rc",
    "no-x11-forwarding",
    "permitlisten",
    "permitopen",
    "port-forwarding",
    "principals",
    "pty",
    "restrict",
    "tunnel",
    "user-rc",
    "valid-after",
    "valid-before",
    "verify-required",
    "x11-forwarding",
];

/// Returns the first field, where white space inside double quotes does not count, and the rest.
fn field(text: &str) -> Result<(&str, &str), String> {
    let text = text.trim_start_matches([' ', '\t']);
    let mut quoted = false;
    for (at, character) in text.char_indices() {
        match character {
            '"' => quoted = !quoted,
            ' ' | '\t' if !quoted => return Ok((&text[..at], &text[at..])),
            _ => {}
        }
    }
    if quoted { Err("a quote is not closed".into()) } else { Ok((text, "")) }
}

fn is_key_type(text: &str) -> bool {
    text.starts_with("ssh-") || text.starts_with("ecdsa-sha2-") || text.starts_with("sk-")
}

fn read_options(text: &str, signer: &mut Signer, objections: &mut Vec<String>) -> Result<(), String> {
    if text.contains('\\') {
        objections.push(format!("'{}' has a backslash, which no name or time needs", text.escape_debug()));
    }
    for option in split_options(text) {
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (option, None),
        };
        let quoted = || {
            value
                .and_then(|value| value.strip_prefix('"')?.strip_suffix('"'))
                .filter(|value| !value.contains('"'))
                .ok_or_else(|| format!("the value of '{name}' must be in double quotes"))
        };
        let once = |taken: bool| if taken { Err(format!("'{name}' is written twice")) } else { Ok(()) };
        match name.to_ascii_lowercase().as_str() {
            "namespaces" => {
                once(signer.namespaces.is_some())?;
                objections.extend(check_namespaces(quoted()?).err());
                let patterns = quoted()?.split(',').map(str::trim).filter(|pattern| !pattern.is_empty());
                signer.namespaces = Some(patterns.map(str::to_owned).collect());
            }
            "valid-after" => {
                once(signer.valid_after.is_some())?;
                signer.valid_after = Some(timestamp(quoted()?, objections)?);
            }
            "valid-before" => {
                once(signer.valid_before.is_some())?;
                signer.valid_before = Some(timestamp(quoted()?, objections)?);
            }
            "cert-authority" => return Err("a certificate authority does not sign manifests, only keys do".into()),
            _ => return Err(format!("'{}' is not an option", name.escape_debug())),
        }
    }
    Ok(())
}

/// Checks the patterns of `namespaces`. For ssh-keygen a blank belongs to the pattern, which then matches nothing.
fn check_namespaces(list: &str) -> Result<(), String> {
    if list.chars().any(char::is_whitespace) {
        return Err(format!(
            "'{}' has a blank, which would belong to the name beside it; write \"git,quorate-manifest\"",
            list.escape_debug()
        ));
    }
    match list.split(',').any(|pattern| pattern.len() > MOST_PATTERN) {
        true => Err(format!("one of its namespaces has more than {MOST_PATTERN} bytes")),
        false => Ok(()),
    }
}

/// Options are separated by commas outside of quotes; an empty one is not an option.
fn split_options(text: &str) -> Vec<&str> {
    let (mut options, mut start, mut quoted) = (Vec::new(), 0, false);
    for (at, character) in text.char_indices() {
        match character {
            '"' => quoted = !quoted,
            ',' if !quoted => {
                options.push(&text[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    options.push(&text[start..]);
    options
}

/// Reads `YYYYMMDD[HHMM[SS]]Z`.
fn timestamp(text: &str, objections: &mut Vec<String>) -> Result<Timestamp, String> {
    let wrong = || format!("'{}' is not a time; write it like 20261122Z or 202611222000Z", text.escape_debug());
    let digits = text.strip_suffix('Z').unwrap_or(text);
    let padded = match digits.len() {
        8 => format!("{digits}000000"),
        12 => format!("{digits}00"),
        14 => digits.to_owned(),
        _ => return Err(wrong()),
    };
    if !padded.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(wrong());
    }
    if digits.len() == text.len() {
        return Err(format!("'{text}' has no time zone, so it would mean another time on every host; end it in 'Z'"));
    }
    let part = |range: std::ops::Range<usize>| &padded[range];
    let (date, time) = ([part(0..4), part(4..6), part(6..8)], [part(8..10), part(10..12), part(12..14)]);
    let read = moment::written(&format!("{}T{}Z", date.join("-"), time.join(":")));
    let time = read.filter(|_| part(12..14) < "60").ok_or_else(wrong)?;
    // For ssh-keygen the first second of 1970 is no time at all, and what is before it a mistake.
    objections.extend((time <= Timestamp::UNIX_EPOCH).then(wrong));
    Ok(time)
}

/// Returns a pattern list as OpenSSH reads it: one match allows, one match of a pattern after `!` forbids.
pub(super) fn allows(patterns: &[String], text: &str) -> bool {
    let forbidden = |pattern: &String| pattern.strip_prefix('!').is_some_and(|pattern| matches(pattern, text));
    patterns.iter().any(|pattern| matches(pattern, text)) && !patterns.iter().any(forbidden)
}

/// Matches with OpenSSH's pattern: `*` any run, `?` any one character.
fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text): (Vec<char>, Vec<char>) = (pattern.chars().collect(), text.chars().collect());
    // Reachable positions in the pattern; no recursion, so that a hostile pattern costs no more than its length.
    let mut reachable = vec![false; pattern.len() + 1];
    reachable[0] = true;
    let spread = |reachable: &mut Vec<bool>| {
        for at in 0..pattern.len() {
            if reachable[at] && pattern[at] == '*' {
                reachable[at + 1] = true;
            }
        }
    };
    spread(&mut reachable);
    for character in text {
        let mut next = vec![false; pattern.len() + 1];
        for at in 0..pattern.len() {
            if reachable[at] {
                match pattern[at] {
                    '*' => next[at] = true,
                    '?' => next[at + 1] = true,
                    literal if literal == character => next[at + 1] = true,
                    _ => {}
                }
            }
        }
        reachable = next;
        spread(&mut reachable);
    }
    reachable[pattern.len()]
}
