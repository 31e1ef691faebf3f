//! Values behind names that speak of a secret.

use super::name::{self, Level};
use super::value::{self, Place};
use super::{look, shape, sign};
use sign::Kind;
use std::ops::Range;

/// Returns every such value in `text`.
pub fn values(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let (mut at, mut before) = (0, 0..0);
    while let Some(start) = text[at..].find(part_of_name).map(|start| at + start) {
        let end = text[start..].find(|letter| !part_of_name(letter)).map_or(text.len(), |end| start + end);
        // "-password" is a flag and "\npassword" in a JSON string begins a line.
        let flag = text[start..end].starts_with('-');
        let escaped = text[..start].ends_with('\\') && text[start..].starts_with(['n', 't', 'r']);
        let name = text[start..end].trim_start_matches('-');
        let name = if escaped { &name[1..] } else { name };
        // A full stop ends a sentence.
        let name = name.trim_end_matches('.');
        let place = Place { text, start, name_end: end, flag };
        let neighbour = text.get(before.end..start).is_some_and(|gap| gap == " ");
        let last = if neighbour { &text[before.clone()] } else { "" };
        let value = name::level(name, last).and_then(|level| behind(&place, name, level));
        before = start..end;
        // What is taken out need not be looked at again, but for an argument on the next line: that may be a name.
        let taken = value.as_ref().filter(|value| !(flag && text[end..value.start.max(end)].contains('\n')));
        at = taken.map_or(end, |value| end.max(value.end));
        found.extend(value);
    }
    found.extend(on_a_command_line(text));
    found
}

fn part_of_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '.')
}

/// Returns what is secret behind `name`, which stands at `place`.
fn behind(place: &Place<'_>, name: &str, level: Level) -> Option<Range<usize>> {
    if let Some(sign) = sign::sign(place) {
        let range = value::signed(place, &sign, name::takes_the_line(name), level == Level::Surely)?;
        let word = place.text[range.clone()].trim();
        let is_prose = look::prose(word.split(' ').next().unwrap_or_default());
        let secret = match level {
            _ if look::empty(word) => false,
            _ if sign.kind == Kind::Separator => look::unlike_prose(word) || look::hexadecimal(word),
            // "password[s]", "token[required]"
            _ if sign.kind == Kind::Bracket && (word.len() < 2 || is_prose) => false,
            // "cannot read '/run/token': Permission denied"
            Level::Surely if sign.after_a_path => !is_prose,
            Level::Surely => true,
            Level::Key => !look::public(word) && !is_prose,
            Level::Perhaps => like_a_key(name, word),
        };
        return secret.then_some(range);
    }
    let range = value::next_word(place, name::takes_the_line(name))?;
    let word = &place.text[range.clone()];
    let secret = match level {
        _ if look::empty(word) || look::public(word) => false,
        Level::Surely if place.flag => !word.starts_with('-') && !FUNCTION_WORDS.contains(&word),
        Level::Surely if name::needs_a_sign(name) => false,
        Level::Surely => !look::prose(word) && word.chars().any(char::is_alphanumeric),
        Level::Key if place.flag => !word.starts_with('-') && !look::prose(word),
        Level::Key => like_a_key(name, word) || look::unlike_prose(word),
        Level::Perhaps => look::hexadecimal(word) || (word.len() >= 16 && look::base64(word) && !look::public(word)),
    };
    if secret {
        return Some(range);
    }
    // "the password is …", "password for root: …"
    (level == Level::Surely).then(|| value::later(place)).flatten().filter(|range| {
        let word = &place.text[range.clone()];
        look::unlike_prose(word) || look::hexadecimal(word)
    })
}

/// Judges a word behind a name that need not be one of a secret.
fn like_a_key(name: &str, word: &str) -> bool {
    let packed: String = word.split_whitespace().collect();
    let words = word.split(' ').count();
    let mnemonic = words >= 12
        && words.is_multiple_of(3)
        && word.chars().all(|letter| letter.is_ascii_lowercase() || letter == ' ');
    let pin = name.to_ascii_lowercase().ends_with("pin")
        && (4..=12).contains(&packed.len())
        && packed.chars().all(|letter| letter.is_ascii_digit());
    !look::public(word)
        && (pin || mnemonic || look::hexadecimal(&packed) || look::base64(&packed) || look::random(&packed))
}

/// Behind a flag these mean that a sentence goes on.
const FUNCTION_WORDS: &[&str] = &["to", "and", "or", "with", "is", "for", "was", "in", "of", "the", "are", "has"];

/// Programs whose flag with one letter takes a secret, or a user and a secret.
#[rustfmt::skip]
const PROGRAMS: &[(&str, &str)] = &[
    ("curl", "-u"), ("wget", "-u"), ("sshpass", "-p"), ("mysql", "-p"), ("mysqldump", "-p"), ("mariadb", "-p"),
    ("mongo", "-p"), ("docker", "-p"), ("podman", "-p"), ("ldapsearch", "-w"), ("ldapmodify", "-w"), ("ldapadd", "-w"),
    ("ipmitool", "-P"), ("mosquitto_pub", "-P"), ("mosquitto_sub", "-P"), ("snmpget", "-A"),
];

/// Secrets behind flags that do not speak of one: `curl -u user:…`, `ipmitool -P …`.
fn on_a_command_line(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    for (start, line) in shape::lines(text) {
        let flags: Vec<&str> =
            PROGRAMS.iter().filter(|(program, _)| line.contains(program)).map(|(_, flag)| *flag).collect();
        for (at, word) in shape::words(line) {
            let user = matches!(word, "--user" | "--proxy-user" | "-u" | "-U");
            // --user=root:… and ETCDCTL_USER=root:…
            if let Some((name, pair)) =
                word.split_once('=').filter(|(name, _)| name.to_ascii_lowercase().ends_with("user"))
            {
                let password = pair.find(':').map(|colon| at + name.len() + 1 + colon + 1..at + word.len());
                found.extend(password.map(|password| start + password.start..start + password.end));
                continue;
            }
            let Some(flag) = flags.iter().find(|flag| word.starts_with(**flag)).copied().or(user.then_some(word))
            else {
                continue;
            };
            let glued = word.len() > flag.len();
            let value_at = if glued { at + flag.len() } else { at + word.len() };
            let value_at = value_at + (line[value_at..].len() - line[value_at..].trim_start().len());
            let value = line[value_at..].split([' ', '\t', '\n']).next().unwrap_or_default();
            let whole = start + value_at..start + value_at + value.len();
            match (user, value.find([':', '%'])) {
                (true, Some(colon)) => found.push(whole.start + colon + 1..whole.end),
                (false, _) if !value.starts_with('-') => found.push(whole),
                _ => {}
            }
        }
    }
    found
}
