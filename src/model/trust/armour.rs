//! The armour of OpenSSH's signatures and private keys, wrapped anew: the decoder wants the 70 characters a line that
//! `ssh-keygen` writes, while Go, Python and Terraform write 64 or 76, and `ssh-keygen` itself reads any width.

/// The width of OpenSSH's own lines.
const WIDTH: usize = 70;

/// Returns whether it is white space that OpenSSH's base64 decoder skips (`isspace` in the C locale).
fn skipped(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\r' | '\n' | '\u{b}' | '\u{c}')
}

/// Returns one block of that label around the base64 text of `body`, whatever the width of its lines is.
pub fn rewrapped(label: &str, body: &str) -> String {
    let mut text = format!("-----BEGIN {label}-----\n");
    let mut column = 0;
    for character in body.chars().filter(|character| !skipped(*character)) {
        if column == WIDTH {
            text.push('\n');
            column = 0;
        }
        text.push(character);
        column += 1;
    }
    text.push_str(&format!("\n-----END {label}-----\n"));
    text
}

/// Returns the base64 text between the two marks of the one block of that label that a text has.
pub fn body<'a>(label: &str, text: &'a str) -> Option<&'a str> {
    let text = text.trim_matches(|character| skipped(character) || character == '\u{feff}');
    let body = text.strip_prefix(&format!("-----BEGIN {label}-----"))?;
    body.strip_suffix(&format!("-----END {label}-----"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_width_becomes_the_one_that_openssh_writes() {
        let base64 = "A".repeat(150);
        let openssh = rewrapped("X", &base64);
        assert_eq!(openssh.lines().map(str::len).collect::<Vec<_>>(), [17, 70, 70, 10, 15]);
        for width in [1, 64, 70, 76, 100_000] {
            let lines: Vec<String> =
                base64.as_bytes().chunks(width).map(|line| String::from_utf8_lossy(line).into()).collect();
            for end in ["\n", "\r\n", " \n\n"] {
                let armoured = format!("-----BEGIN X-----{end}{}{end}-----END X-----{end}", lines.join(end));
                assert_eq!(rewrapped("X", body("X", &armoured).unwrap()), openssh, "{width} {end:?}");
            }
        }
        assert_eq!(body("X", "-----BEGIN Y-----\nAAAA\n-----END Y-----\n"), None);
    }
}
