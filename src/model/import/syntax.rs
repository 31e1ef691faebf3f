//! The syntax of keepalived.conf(5): lines of words, blocks, comments, `include`, `$NAME=` and `@HOST`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The limit for all text of one configuration, after includes and substitutions.
pub const MOST_BYTES: usize = 1 << 20;
/// The limit for nested blocks, includes and parameters.
const MOST_DEPTH: usize = 8;
/// The limit for `include` lines.
const MOST_INCLUDES: usize = 256;

/// Returns the name and text of the files that a pattern in a file matches.
pub type Include<'a> = &'a dyn Fn(&Path, &str) -> Result<Vec<(PathBuf, String)>, String>;

/// One line with its block.
#[derive(Debug, Default)]
pub struct Entry {
    /// `FILE:LINE`.
    pub(super) place: String,
    pub(super) words: Vec<String>,
    pub(super) block: Vec<Entry>,
}

impl Entry {
    pub(super) fn word(&self, at: usize) -> &str {
        self.words.get(at).map_or("", String::as_str)
    }

    pub(super) fn all<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.block.iter().filter(move |entry| entry.word(0) == keyword)
    }

    /// Returns the lines in all blocks of this keyword.
    pub(super) fn inside<'a>(&'a self, keyword: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.all(keyword).flat_map(|entry| &entry.block)
    }
}

struct Parser<'a> {
    /// The block that is being read, and those around it.
    current: Entry,
    outer: Vec<Entry>,
    parameters: BTreeMap<String, String>,
    budget: usize,
    includes: usize,
    host: Option<&'a str>,
    include: Include<'a>,
}

/// Returns the file as one block. An `include` without a match stays as an entry, and so does `@HOST` without `host`.
///
/// # Errors
/// Names the line and the fault.
pub fn parse(file: &Path, text: &str, host: Option<&str>, include: Include<'_>) -> Result<Entry, String> {
    let current = Entry { place: file.display().to_string(), ..Entry::default() };
    let mut parser = Parser {
        current,
        outer: Vec::new(),
        parameters: BTreeMap::new(),
        budget: MOST_BYTES,
        includes: 0,
        host,
        include,
    };
    parser.file(file, text, 0)?;
    match parser.outer.is_empty() {
        true => Ok(parser.current),
        false => Err(format!("{}: this block is never closed; add its '}}'", parser.current.place)),
    }
}

impl Parser<'_> {
    fn spend(&mut self, bytes: usize) -> Result<(), String> {
        self.budget =
            self.budget.checked_sub(bytes).ok_or("the configuration exceeds 1 MiB; import only its VRRP part")?;
        Ok(())
    }

    fn file(&mut self, file: &Path, text: &str, depth: usize) -> Result<(), String> {
        self.spend(text.len() + 256)?;
        for (number, line) in (1..).zip(text.replace("\r\n", "\n").split(['\n', '\r'])) {
            let place = format!("{}:{number}", file.display());
            self.line(file, &place, uncommented(line).trim(), depth).map_err(|why| format!("{place}: {why}"))?;
        }
        Ok(())
    }

    fn line(&mut self, file: &Path, place: &str, mut line: &str, depth: usize) -> Result<(), String> {
        if let (Some(host), Some(rest)) = (self.host, line.strip_prefix('@')) {
            let (id, rest) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            line = if id.strip_prefix('^').map_or(id == host, |other| other != host) { rest.trim() } else { "" };
        }
        if !is_command(line) && (line.contains("{{") || line.contains("{%")) {
            return Err("this is a template; import the rendered file from a master".into());
        }
        if let Some((name, value)) = line.strip_prefix('$').and_then(|rest| rest.split_once('=')) {
            if value.ends_with('\\') {
                return Err("a definition over several lines is not read; write its text where it is used".into());
            }
            self.parameters.insert(name.trim().to_owned(), value.trim().to_owned());
            return Ok(());
        }
        let words = match line.split_whitespace().next().filter(|_| is_command(line)) {
            Some(keyword) if !line.ends_with(" }") => vec![keyword.to_owned()],
            _ => words(&self.substituted(line, 0)?)?,
        };
        if let [keyword, pattern] = words.as_slice()
            && keyword.starts_with("include")
            && keyword != "include_check"
        {
            if depth == MOST_DEPTH {
                return Err("the includes form a loop; remove one".into());
            }
            self.includes += 1;
            if self.includes > MOST_INCLUDES {
                return Err(format!("more than {MOST_INCLUDES} includes are read; narrow them, or remove their loop"));
            }
            let files = (self.include)(file, pattern)?;
            if !files.is_empty() {
                return files.iter().try_for_each(|(file, text)| self.file(file, text, depth + 1));
            }
        }
        for part in words.chunk_by(|one, next| ![one, next].iter().any(|word| ["{", "}"].contains(&word.as_str()))) {
            self.part(place, part)?;
        }
        Ok(())
    }

    fn part(&mut self, place: &str, words: &[String]) -> Result<(), &'static str> {
        if words == ["{"] {
            let head = self.current.block.pop().filter(|_| self.outer.len() < MOST_DEPTH);
            let head = head.ok_or("this '{' has no keyword or is nested too deeply; check the braces")?;
            self.outer.push(std::mem::replace(&mut self.current, head));
        } else if words == ["}"] {
            let outer = self.outer.pop().ok_or("this '}' closes no block; remove it")?;
            let closed = std::mem::replace(&mut self.current, outer);
            self.current.block.push(closed);
        } else {
            self.current.block.push(Entry { place: place.to_owned(), words: words.to_vec(), block: Vec::new() });
        }
        Ok(())
    }

    /// Replaces `$NAME` and `${NAME}` where they are used. An unknown name stays, as in keepalived.
    fn substituted(&mut self, line: &str, depth: usize) -> Result<String, String> {
        if depth > MOST_DEPTH {
            return Err("the parameters form a loop; write the value itself".into());
        }
        let mut parts = line.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let bare = part.split_at(part.find(char::is_whitespace).unwrap_or(part.len()));
            let (name, rest) = part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or(bare);
            let replaced = match self.parameters.get(name).cloned() {
                Some(value) => self.substituted(&value, depth + 1)? + rest,
                None => format!("${part}"),
            };
            self.spend(replaced.len() + name.len() + 1)?;
            text += &replaced;
        }
        Ok(text)
    }
}

/// Returns whether the rest of a line is a command, with braces and quotes of its own.
fn is_command(line: &str) -> bool {
    let keyword = line.split_whitespace().next().unwrap_or_default();
    ["script", "misc_path", "startup_script", "shutdown_script"].contains(&keyword) || keyword.starts_with("notify")
}

/// Outside double quotes, '#' and '!' begin a comment even within a word.
fn uncommented(line: &str) -> &str {
    let mut quoted = false;
    let begins = |letter: char| {
        quoted ^= letter == '"';
        !quoted && "#!".contains(letter)
    };
    line.split(begins).next().unwrap_or_default()
}

fn words(line: &str) -> Result<Vec<String>, &'static str> {
    if !line.matches('"').count().is_multiple_of(2) {
        return Err("a quote is never closed; add the second '\"'");
    }
    let mut words: Vec<String> = Vec::new();
    for (part, quoted) in line.split('"').zip([false, true].into_iter().cycle()) {
        words.extend(quoted.then(|| part.to_owned()));
        for word in part.split_whitespace().filter(|_| !quoted) {
            let is_text = word.contains("${") || words.last().is_some_and(|last| last == "auth_pass");
            let spaced = if is_text { word.to_owned() } else { word.replace('{', " { ").replace('}', " } ") };
            words.extend(spaced.split_whitespace().map(str::to_owned));
        }
    }
    Ok(words)
}
