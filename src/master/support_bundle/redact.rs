//! Takes out of a text what looks like a secret. Better one harmless word too many than one key.
//!
//! Three kinds are looked for, each in the whole text, and what any of them finds is taken out:
//!
//! - `armour`: private keys between `BEGIN` and `END`, also escaped into one line of JSON, also cut off at either end.
//! - `named`: the value behind a name that speaks of a secret, in YAML, JSON, ini, environment, XML, a command line or
//!   a sentence, over as many lines as it has. How surely a name speaks of a secret (`name::Level`) decides how much
//!   its value has to look like one (`look`).
//! - `shape`: what is a secret by its form, without a name: crypt hashes, tokens of known makers and formats, users of
//!   URLs, base64 that no public format explains.
//!
//! Hexadecimal digits alone say nothing: a digest, a boot id and a key look alike. They stay, unless a word about a key
//! stands nearer before them than one about a digest or an id. Digests and fingerprints have to stay, since without
//! them two masters cannot be compared; certificates and public keys stay as well.

mod armour;
mod look;
mod name;
mod named;
mod shape;
mod sign;
#[cfg(test)]
mod tests;
mod value;

use std::ops::Range;

const TAKEN: &str = "[removed]";

/// Returns `text` without its secrets.
pub fn redacted(text: &str) -> String {
    let public = armour::public(text);
    let inside = |found: &Range<usize>| {
        let block = public[..public.partition_point(|block| block.start <= found.start)].last();
        block.is_some_and(|block| found.end <= block.end)
    };
    let mut taken = armour::private(text);
    taken.extend(named::values(text).into_iter().chain(shape::secrets(text)).filter(|found| !inside(found)));
    taken.retain(|found| !found.is_empty());
    taken.sort_by_key(|found| found.start);
    let (mut out, mut at) = (String::with_capacity(text.len()), 0);
    for found in taken {
        if found.start > at || at == 0 {
            out.push_str(&text[at..found.start]);
            out.push_str(TAKEN);
        }
        at = at.max(found.end);
    }
    out + &text[at..]
}
