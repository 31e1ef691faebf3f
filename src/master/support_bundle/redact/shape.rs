//! Secrets by their form alone, without a name.

use super::{look, name};
use base64ct::{Base64Unpadded, Encoding as _};
use std::ops::Range;

/// Returns every such secret in `text`.
pub fn secrets(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    for (start, line) in lines(text) {
        let here = coded(line).into_iter().chain(crypt(line)).chain(users(line)).chain(pairs(line));
        found.extend(here.map(|range| start + range.start..start + range.end));
    }
    found
}

/// Returns the lines of `text` with the place where each starts, without their ends.
pub fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut start = 0;
    text.split('\n').map(move |line| {
        let at = start;
        start += line.len() + 1;
        (at, line)
    })
}

/// Returns the words of a line with the place where each starts.
pub fn words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    split(line, |letter| !letter.is_whitespace())
}

/// Returns the rest of a line of the journal behind "Nov 22 20:00:00 m1 quorate[123]: ".
pub fn after_journal_prefix(line: &str) -> &str {
    let behind = line.find("]: ").filter(|at| line[..*at].ends_with(|letter: char| letter.is_ascii_digit()));
    behind.map_or(line, |at| &line[at + "]: ".len()..])
}

fn split<'a>(line: &'a str, inside: impl Fn(char) -> bool + 'a) -> impl Iterator<Item = (usize, &'a str)> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let start = at + line[at..].find(&inside)?;
        let end = line[start..].find(|letter| !inside(letter)).map_or(line.len(), |end| start + end);
        at = end;
        Some((start, &line[start..end]))
    })
}

/// As many bytes as belong to one thing at most.
const NEAR: usize = 1024;

/// Returns the last place up to `at` where a character of `text` begins, or its end.
pub fn boundary(text: &str, at: usize) -> usize {
    let at = at.min(text.len());
    // A character has at most four bytes.
    (at.saturating_sub(3)..=at).rev().find(|at| text.is_char_boundary(*at)).unwrap_or(0)
}

fn near(line: &str, from: usize) -> &str {
    &line[from..boundary(line, from.saturating_add(NEAR))]
}

fn coding(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '_' | '-')
}

/// Runs of letters that codes are made of.
fn coded(line: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut until = 0;
    for (start, run) in split(line, coding) {
        let end = start + run.len();
        if start < until {
            continue;
        }
        let behind = &line[end..];
        let signs = behind.len() - behind.trim_start_matches('=').len();
        let padding = if behind[signs..].starts_with(coding) { 0 } else { signs.min(2) };
        let whole = start..end + padding;
        let taken = if maker(run) || age(run) {
            whole
        } else if run.starts_with("eyJ") && run.len() >= 16 {
            start..dotted(line, end)
        } else if bootstrap(line, start, end) {
            end - "abcdef".len()..end + ".0123456789abcdef".len()
        } else if look::hexadecimal(run) {
            if key_before(line, start) { whole } else { continue }
        } else if opaque(line, start, &line[whole.clone()]) || basic(line, start, run) {
            whole
        } else {
            continue;
        };
        until = taken.end;
        found.push(taken);
    }
    let pairs = split(line, |letter| letter.is_ascii_hexdigit() || letter == ':')
        .filter(|(start, run)| run.contains(':') && look::hexadecimal(run) && key_before(line, *start));
    found.extend(pairs.map(|(start, run)| start..start + run.len()));
    found
}

/// Finds base64 that nothing explains: long and mixed, or with its padding.
fn opaque(line: &str, start: usize, run: &str) -> bool {
    let before = &line[..start];
    let algorithm = ["sha256:", "sha256/", "sha384:", "sha512:", "md5:"].iter().any(|name| {
        let from = before.len().saturating_sub(name.len());
        before.get(from..).is_some_and(|end| end.eq_ignore_ascii_case(name))
    });
    let explained = algorithm || look::public(run) || run.to_ascii_lowercase().starts_with("sha");
    let public = || {
        let name = before.trim_end_matches([' ', '=', ':', '"', '\'']);
        let name = name.rsplit(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_' && letter != '-').next();
        name.is_some_and(|name| name.to_ascii_lowercase().contains("public"))
    };
    // A path begins with a slash, which `public` knows; what follows a dot or a tilde is one as well.
    let path = run.matches('/').count() >= 2 && !look::padded(run) && run.split('/').all(|part| !look::random(part));
    !explained && !path && (look::random(run) || look::padded(run)) && !public()
}

/// Returns a user and a password behind the word "Basic" (RFC 7617 §2), with or without padding.
fn basic(line: &str, start: usize, run: &str) -> bool {
    let before = line[..start].trim_end();
    let scheme = before.get(before.len().saturating_sub("basic".len())..);
    let named = before.len() < start && scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic"));
    named && decoded(run).is_some_and(|text| text.contains(':') && !text.contains(char::is_control))
}

/// Decodes base64 of either alphabet, if it holds text. A log may have cut it anywhere, so it is filled up with zero bits.
fn decoded(run: &str) -> Option<String> {
    let filled = run.replace('-', "+").replace('_', "/") + &"A".repeat(run.len().next_multiple_of(4) - run.len());
    let mut bytes = Base64Unpadded::decode_vec(&filled).ok()?;
    bytes.truncate(run.len() * 6 / 8);
    String::from_utf8(bytes).ok()
}

/// Finds `abcdef.0123456789abcdef`, kubeadm's.
fn bootstrap(line: &str, start: usize, end: usize) -> bool {
    let small = |run: &str| run.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit());
    let Some(secret) = line[end..].strip_prefix('.') else { return false };
    let length = secret.find(|letter| !coding(letter)).unwrap_or(secret.len());
    let id = line[start..end].rsplit('-').next().unwrap_or_default();
    let (secret, behind) = (&secret[..length], &secret[length..]);
    let more = |letter: char| letter.is_ascii_alphanumeric();
    let dotted = line[..start].ends_with('.') || behind.strip_prefix('.').is_some_and(|rest| rest.starts_with(more));
    id.len() == 6
        && secret.len() == 16
        && small(id)
        && small(secret)
        && !dotted
        && secret.contains(|l: char| l.is_ascii_digit())
}

/// Returns the end of parts that are joined by full stops, as in a JWT.
fn dotted(line: &str, end: usize) -> usize {
    let rest = &line[end..];
    let length = rest.find(|letter| !coding(letter) && letter != '.' && letter != '=').unwrap_or(rest.len());
    end + rest[..length].trim_end_matches('.').len()
}

/// Finds keys of age and of its plugins.
fn age(run: &str) -> bool {
    let upper = run.to_ascii_uppercase();
    ["AGE-SECRET-KEY-", "AGE-PLUGIN-"].iter().any(|begin| upper.starts_with(begin) && run.len() > begin.len() + 12)
}

/// Tokens that begin as their makers begin them.
fn maker(run: &str) -> bool {
    let long = |begin: &&str| run.strip_prefix(*begin).is_some_and(|rest| rest.len() >= 12 && mixed(rest));
    let amazon = ["AKIA", "ASIA", "ABIA", "ACCA"].iter().any(|begin| run.starts_with(begin))
        && run.len() == 20
        && run.chars().all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit());
    amazon || MAKERS.iter().any(long)
}

fn mixed(rest: &str) -> bool {
    rest.contains(|letter: char| letter.is_ascii_digit()) && rest.contains(|letter: char| letter.is_ascii_alphabetic())
}

#[rustfmt::skip]
const MAKERS: &[&str] = &[
    "ghp_", "gho_", "ghu_", "ghs_", "ghr_", "github_pat_", "glpat-", "gldt-", "glrt-", "glsa_", "xoxb-", "xoxp-",
    "xoxa-", "xoxr-", "xoxs-", "xapp-", "sk_live_", "sk_test_", "rk_live_", "sk-ant-", "sk-proj-", "AIza", "npm_",
    "pypi-", "dop_v1_", "shpat_", "shpss_", "dckr_pat_", "pul-", "tskey-", "ATATT3", "lin_api_", "hf_", "rubygems_",
    "nvapi-", "whsec_", "K10",
];

/// Returns whether a word about a key stands nearer before `start` than one about a digest or an id.
fn key_before(line: &str, start: usize) -> bool {
    let before = &line[boundary(line, start.saturating_sub(NEAR))..start];
    // Digits in a path or behind another name's dash are part of that name.
    if before.ends_with(['/', '-', '.', '_']) && !before.ends_with("--") {
        return false;
    }
    let before = before.strip_suffix("0x").unwrap_or(before);
    let words: Vec<&str> = split(before, |letter| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '/'))
        .map(|(_, word)| word)
        .collect();
    let public = words.last().is_some_and(|last| last.eq_ignore_ascii_case("key")) && words.len() > 1;
    if public && words[words.len() - 2].eq_ignore_ascii_case("public") {
        return false;
    }
    words.iter().rev().take(6).find_map(|word| name::says_key(word)).unwrap_or(false)
}

/// Finds crypt hashes (`$6$…`, `$2b$…`, `$argon2id$…`) and LDAP's (`{SSHA}…`).
fn crypt(line: &str) -> Vec<Range<usize>> {
    let letter = |letter: char| letter.is_ascii_alphanumeric() || "./+=,$-_*@".contains(letter);
    let mut found = Vec::new();
    let mut until = 0;
    for (start, _) in line.match_indices('$') {
        if start < until {
            continue;
        }
        let mut parts = near(line, start + 1).splitn(2, '$');
        let (id, Some(body)) = (parts.next().unwrap_or_default(), parts.next()) else { continue };
        let method = (1..=16).contains(&id.len())
            && id.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '-')
            || ["P", "H", "S"].contains(&id);
        let length = body.find(|it| !letter(it)).unwrap_or(body.len());
        if method && length >= 8 {
            until = start + 1 + id.len() + 1 + length;
            found.push(start..until);
        }
    }
    for (start, _) in line.match_indices('{') {
        let Some((scheme, hash)) = near(line, start + 1).split_once('}') else { continue };
        let named = (3..=14).contains(&scheme.len())
            && scheme
                .chars()
                .all(|letter| letter.is_ascii_uppercase() || letter.is_ascii_digit() || "-_.".contains(letter));
        let length = hash.find(|letter| !coding(letter) && !"=.$".contains(letter)).unwrap_or(hash.len());
        if named && length >= 12 {
            let at = start + 1 + scheme.len() + 1;
            found.push(at..at + length);
        }
    }
    found
}

/// Finds user and password of URLs.
fn users(line: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    for (scheme, sign) in line.match_indices("://") {
        let start = scheme + sign.len();
        let after = near(line, start);
        let after = &after[..after.find(sign).unwrap_or(after.len())];
        let whole = after.find([' ', '"', '\'', '\t', '<', '>', '`']).unwrap_or(after.len());
        let authority = after[..whole].find(['/', '?', '#']).unwrap_or(whole);
        // A password may hold a sign that ends an authority; a port holds digits alone.
        let odd =
            after[..authority].split_once(':').is_some_and(|(_, port)| port.contains(|l: char| !l.is_ascii_digit()));
        let end = if odd && !after[..authority].contains('@') { whole } else { authority };
        if let Some(user) = after[..end].rfind('@') {
            found.push(start..start + user);
        }
    }
    found
}

/// Returns the password in `user:password@host` without a scheme.
fn pairs(line: &str) -> Vec<Range<usize>> {
    let inside = |letter: char| !letter.is_whitespace() && !"\"'<>(),;`={}".contains(letter);
    let found = split(line, inside).filter_map(|(start, word)| {
        let (user, rest) = word.split_once(':')?;
        let at = rest.rfind('@')?;
        let host = rest[at + 1..].starts_with(|letter: char| letter.is_ascii_alphanumeric() || letter == '[');
        let user =
            !user.is_empty() && user.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
        let password = &rest[..at];
        let secret = password.contains(|letter: char| !letter.is_ascii_lowercase()) && !password.starts_with("//");
        (user && host && secret).then(|| start + word.len() - rest.len()..start + word.len() - rest.len() + at)
    });
    found.collect()
}
