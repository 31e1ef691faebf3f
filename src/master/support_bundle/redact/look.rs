//! The look of a single word: a secret, something public, or prose.

/// As many hexadecimal digits as a key of 128 bits has.
pub const KEY_DIGITS: usize = 32;

/// Returns a digest with its algorithm, a public SSH key, a path or an address: nothing of that is a secret by itself.
pub fn public(word: &str) -> bool {
    let lower = word.to_ascii_lowercase();
    // A public SSH key begins with the length of its type.
    PUBLIC_PREFIXES.iter().any(|begin| lower.starts_with(begin)) || word.starts_with("AAAA")
}

/// Returns whether it is at least [`KEY_DIGITS`] hexadecimal digits, also in pairs with colons between.
pub fn hexadecimal(word: &str) -> bool {
    let word = word.strip_prefix("0x").unwrap_or(word);
    let pairs = !word.contains(':') || word.trim_matches(':').split(':').all(|pair| pair.len() == 2);
    let digits = word.chars().filter(char::is_ascii_hexdigit).count();
    digits >= KEY_DIGITS && pairs && word.chars().all(|letter| letter.is_ascii_hexdigit() || letter == ':')
}

/// Returns whether it is base64 that may be short, which only counts behind a word about keys.
pub fn base64(word: &str) -> bool {
    let coded = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '=' | '-' | '_');
    let kinds = Kinds::of(word);
    let odd = kinds.digits > 0 || word.contains(['+', '/', '=']);
    let changing = word.len() >= 16 && 100 * kinds.changes / word.len() >= 40;
    word.len() >= 8 && word.chars().all(coded) && kinds.upper > 0 && kinds.lower > 0 && (odd || changing)
}

/// Returns whether a word is made as random text is and names are not: capitals, small letters and digits, often
/// changing.
pub fn random(word: &str) -> bool {
    let kinds = Kinds::of(word);
    let all = kinds.upper + kinds.lower + kinds.digits;
    let percent = |part: usize| 100 * part / all.max(1);
    let needed = if all < 40 { 42 } else { 33 };
    word.len() >= 24
        && kinds.groups_of_digits >= 2
        && percent(kinds.upper) >= 15
        && percent(kinds.lower) >= 15
        && percent(kinds.changes) >= needed
}

/// Returns whether it is base64 with its padding: `aHVudGVyMg==`. Settings with nothing behind their sign
/// (`LimitRTTIME=`) look alike.
pub fn padded(word: &str) -> bool {
    let body = word.trim_end_matches('=');
    let signs = word.len() - body.len();
    let kinds = Kinds::of(body);
    let coded = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '-' | '_');
    (1..=2).contains(&signs)
        && word.len() >= 8
        && word.len().is_multiple_of(4)
        && body.chars().all(coded)
        && kinds.upper > 0
        && kinds.lower > 0
        && (signs == 2 || kinds.digits > 0)
}

/// Returns a word that nobody writes in a sentence about a secret: it has digits or signs among letters, and is no
/// address.
pub fn unlike_prose(word: &str) -> bool {
    let letters = word.chars().any(char::is_alphabetic);
    let odd = word.chars().any(|letter| letter.is_ascii_digit() || "!@#$%^&*+=~?".contains(letter));
    let address = word.contains(['.', ':', '/']) && word.chars().all(|l| l.is_ascii_hexdigit() || ".:/%".contains(l));
    // The id of an etcd member or cluster.
    let id = word.len() <= 16 && word.chars().all(|l| matches!(l, '0'..='9' | 'a'..='f'));
    word.len() >= 6 && letters && odd && !address && !id && !public(word)
}

/// Returns a word that goes on with a sentence: "the token of", "password expired".
pub fn prose(word: &str) -> bool {
    let word = word.trim_matches(|letter: char| letter.is_ascii_punctuation()).to_ascii_lowercase();
    let plain = word.chars().all(|letter| letter.is_ascii_lowercase() || letter == '\'');
    let ends = |end: &str| word.len() > end.len() + 2 && word.ends_with(end);
    word.is_empty()
        || PROSE.contains(&word.as_str())
        || (plain && ["ed", "ing", "tion", "able"].iter().any(|end| ends(end)))
}

/// Returns a word that says that there is no value, or only whether there is one.
pub fn empty(word: &str) -> bool {
    let word = word.trim_matches(['"', '\'', '\\', ',', ';', '}', ')', ']', ' ', '\n', '\r']);
    matches!(
        word.to_ascii_lowercase().as_str(),
        "" | "null" | "none" | "nil" | "~" | "true" | "false" | "yes" | "no" | "on" | "off" | "<nil>" | "[removed"
    )
}

#[rustfmt::skip]
const PUBLIC_PREFIXES: &[&str] = &[
    "sha256:", "sha256-", "sha256/", "sha384-", "sha512:", "sha512-", "md5:", "ssh-", "ecdsa-", "sk-ssh-", "sk-ecdsa-",
    "/", "./", "../", "~/", "file:", "http:", "https:", "-----begin certificate", "-----begin public",
];

#[rustfmt::skip]
const PROSE: &[&str] = &[
    "a", "access", "after", "again", "agent", "all", "already", "also", "an", "and", "any", "are", "as", "at",
    "authority", "based", "be", "because", "before", "bucket", "but", "by", "cache", "can", "cannot", "changes",
    "check", "controller", "could", "does", "error", "expires", "expiry", "failure", "file", "files", "for", "from",
    "had", "has", "have", "hash", "hashes", "id", "if", "in", "information", "into", "invalid", "is", "it", "its",
    "key", "keys", "length", "like", "lookup", "manager", "may", "mismatch", "must", "name", "names", "no", "not", "of",
    "on", "only", "or", "permission", "policy", "provider", "refresh", "request", "response", "review", "service",
    "shall", "should", "source", "store", "that", "the", "their", "this", "to", "too", "twice", "type", "until",
    "valid", "value", "volume", "was", "were", "set", "unset", "lost", "wrong", "found", "given", "sent", "read",
    "kept", "known", "unknown", "here", "there", "itself", "matches", "fits", "belongs", "broken", "create", "add",
    "use", "list", "delete", "requests", "out", "stay", "stays", "pass", "come", "comes", "count", "counts", "anyhow",
    "rsa", "ecdsa", "ed25519", "when", "which", "will", "with", "without", "you", "your",
];

/// The number of letters of each kind in a word.
#[derive(Default)]
struct Kinds {
    upper: usize,
    lower: usize,
    digits: usize,
    /// The number of times that the kind changes from one letter to the next.
    changes: usize,
    groups_of_digits: usize,
}

impl Kinds {
    fn of(word: &str) -> Self {
        let (mut kinds, mut last) = (Self::default(), None);
        for letter in word.chars().filter(char::is_ascii_alphanumeric) {
            let kind = match letter {
                'A'..='Z' => 0,
                'a'..='z' => 1,
                _ => 2,
            };
            *[&mut kinds.upper, &mut kinds.lower, &mut kinds.digits][kind] += 1;
            if last.is_some_and(|last| last != kind) {
                kinds.changes += 1;
            }
            if kind == 2 && last != Some(2) {
                kinds.groups_of_digits += 1;
            }
            last = Some(kind);
        }
        kinds
    }
}
