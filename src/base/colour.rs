//! The one place that decides whether output has colours: by what a terminal can do, and what its owner wants.

use std::io::IsTerminal;

/// Returns whether `stream` is a terminal that knows colours, and its owner did not decline them (no-color.org).
pub fn wanted(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && allowed(|name| std::env::var(name).ok())
}

/// Returns whether `stream` is a terminal that can be drawn on, and not only written to line by line.
pub fn drawable(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|kind| kind != "dumb")
}

fn allowed(variable: impl Fn(&str) -> Option<String>) -> bool {
    let set = |name| variable(name).filter(|value| !value.is_empty());
    set("NO_COLOR").is_none() && set("TERM").is_some_and(|kind| kind != "dumb")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_are_for_terminals_that_know_them_and_owners_who_want_them() {
        for (no_color, term, coloured) in [
            (None, Some("xterm"), true),
            (Some(""), Some("linux"), true),
            (Some("1"), Some("xterm"), false),
            (None, Some("dumb"), false),
            (None, Some(""), false),
            (None, None, false),
        ] {
            let variable = |name: &str| if name == "TERM" { term } else { no_color }.map(str::to_owned);
            assert_eq!(allowed(variable), coloured, "{no_color:?} {term:?}");
        }
    }
}
