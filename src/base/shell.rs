//! Quotes text for a POSIX shell.

/// Returns `text` as one word of a shell command.
pub fn word(text: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "/.:_-".contains(letter);
    text.chars().flat_map(|letter| (!is_plain(letter)).then_some('\\').into_iter().chain([letter])).collect()
}
