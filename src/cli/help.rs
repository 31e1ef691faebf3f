//! `quorate help [COMMAND|TOPIC|CODE]`: explains a command, a topic or the code of a finding.
//!
//! The topics are plain text files beside this one, or pages of the manual; `quorate man` makes manual pages of the same
//! texts.

use anyhow::{Context, Result, anyhow};
use clap::builder::{PossibleValue, StringValueParser, TypedValueParser};
use quorate_base::code::{Code, RULE_REMEDY, RULES};
use quorate_base::exit::Exit;
use quorate_base::{say, sayln};
use std::ffi::OsStr;
use std::sync::LazyLock;
use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

/// Arguments of `quorate help`.
#[derive(Debug, clap::Args)]
pub struct HelpArgs {
    /// A command, a topic (tolerance, trust, genesis, recovery), or a code from 'status', 'plan' or 'check'
    #[arg(value_name = "COMMAND|TOPIC|CODE", value_parser = Offered, hide_possible_values = true)]
    about: Option<String>,
    /// One of that command's subcommands
    #[arg(value_name = "SUBCOMMAND")]
    subcommand: Option<String>,
}

/// Takes any word, so that [`run`] can say what there is, and offers the topics to completion.
#[derive(Debug, Clone, Copy)]
struct Offered;

impl TypedValueParser for Offered {
    type Value = String;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        text: &OsStr,
    ) -> Result<String, clap::Error> {
        StringValueParser::new().parse_ref(command, argument, text)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(TOPICS.iter().map(|topic| PossibleValue::new(topic.name).help(topic.title()))))
    }
}

/// One thing to know.
#[derive(Debug)]
pub struct Topic {
    /// The word after `quorate help`.
    pub name: &'static str,
    /// Its first line is its title; lines in capitals are headings; indented lines are shown as they are.
    pub text: &'static str,
}

/// All of them, in the order in which a newcomer meets them.
pub static TOPICS: LazyLock<[Topic; 4]> = LazyLock::new(|| {
    [
        Topic { name: "tolerance", text: include_str!("topics/tolerance.txt") },
        Topic { name: "trust", text: include_str!("topics/trust.txt") },
        Topic { name: "genesis", text: include_str!("topics/genesis.txt") },
        Topic { name: "recovery", text: &RECOVERY },
    ]
});

static RECOVERY: LazyLock<String> = LazyLock::new(|| {
    let pages = [include_str!("../../docs/emergencies.md"), include_str!("../../docs/lost-quorum.md")];
    format!("What to do when a master, or the quorum, is gone\n\n{}", super::markdown::plain(&pages.join("\n")))
});

/// Prints the explanation. A word that is both is the topic: `quorate tolerance --help` has the verb.
///
/// # Errors
/// [`Exit::Usage`] when there is no such command, topic or code.
pub fn run(args: &HelpArgs) -> Result<Exit> {
    let mut command = super::groups::command();
    let Some(about) = &args.about else {
        super::shown(&command.render_help());
        sayln!("\nTopics ('quorate help TOPIC'):");
        for topic in TOPICS.iter() {
            sayln!("  {:<12} {}", topic.name, topic.title());
        }
        sayln!("\n'quorate help CODE' explains a code that 'status', 'plan' or 'check' shows in brackets.");
        return Ok(Exit::Fine);
    };
    command.build();
    if let Some(inner) = &args.subcommand {
        let verb = command.find_subcommand_mut(about).ok_or_else(|| unknown(&format!("{about} {inner}")));
        let found = verb.context(Exit::Usage)?.find_subcommand_mut(inner);
        let missing = || anyhow!("'{about}' has no subcommand '{inner}'; see 'quorate {about} --help'");
        super::shown(&found.ok_or_else(missing).context(Exit::Usage)?.render_long_help());
        return Ok(Exit::Fine);
    }
    if let Some(topic) = TOPICS.iter().find(|topic| topic.name == about) {
        say!("{}", topic.shown());
        return Ok(Exit::Fine);
    }
    match command.find_subcommand_mut(about) {
        Some(verb) => super::shown(&verb.render_long_help()),
        None => {
            let name = about.trim_matches(['[', ']']);
            let rule = RULES.iter().find(|(rule, _)| *rule == name).map(|(_, cause)| (*cause, RULE_REMEDY));
            let found = Code::named(name).map(Code::explanation).or(rule);
            let (cause, remedy) = found.ok_or_else(|| unknown(about)).context(Exit::Usage)?;
            say!("{}", super::wrap::fitted(format!("{name}\n  cause   {cause}\n  remedy  {remedy}\n")));
        }
    }
    Ok(Exit::Fine)
}

fn unknown(about: &str) -> anyhow::Error {
    let topics: Vec<_> = TOPICS.iter().map(|topic| topic.name).collect();
    anyhow!("'{about}' is not a command ('quorate --help'), a topic ({}) or a code of this version", topics.join(", "))
}

/// Broad enough for an example, narrow enough to read.
const WIDTH: usize = 80;

impl Topic {
    /// Returns its first line.
    pub fn title(&self) -> &'static str {
        self.text.lines().next().unwrap_or_default()
    }

    /// Returns everything below the title.
    pub fn body(&self) -> &'static str {
        self.text.split_once('\n').map_or("", |(_, body)| body.trim_start())
    }

    /// Returns the text as a terminal shows it: paragraphs wrapped, the rest as it is.
    fn shown(&self) -> String {
        let options = Options::new(WIDTH).wrap_algorithm(WrapAlgorithm::FirstFit).break_words(false);
        let options = options.word_separator(WordSeparator::AsciiSpace).word_splitter(WordSplitter::NoHyphenation);
        let shown = |line: &str| if line.starts_with(' ') { line.to_owned() } else { textwrap::fill(line, &options) };
        self.text.lines().map(|line| shown(line) + "\n").collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::CommandFactory;
    use quorate_workstation::exit;

    #[test]
    fn no_line_of_a_topic_is_broader_than_a_page() {
        for topic in TOPICS.iter() {
            for line in topic.shown().lines() {
                assert!(line.chars().count() <= WIDTH, "{}: {line}", topic.name);
            }
            assert!(
                topic.shown().split_whitespace().eq(topic.text.split_whitespace()),
                "{}: no word is lost",
                topic.name
            );
        }
    }

    #[test]
    fn a_topic_is_found_before_a_verb_of_its_name_and_nonsense_is_a_usage_error() {
        for topic in TOPICS.iter() {
            assert!(!topic.title().is_empty() && topic.body().lines().count() > 10, "{}", topic.name);
        }
        let error = run(&HelpArgs { about: Some("quorom".into()), subcommand: None }).unwrap_err();
        assert_eq!(exit::of(&error), Exit::Usage);
        assert!(format!("{error:#}").contains("tolerance, trust, genesis, recovery"));
    }

    #[test]
    fn a_subcommand_is_explained_if_it_exists() {
        let help = |inner: &str| run(&HelpArgs { about: Some("pki".into()), subcommand: Some(inner.into()) });
        assert_eq!(help("issue").unwrap(), Exit::Fine);
        assert_eq!(exit::of(&help("isue").unwrap_err()), Exit::Usage);
    }

    #[test]
    fn every_verb_that_a_topic_names_exists() {
        let command = Cli::command();
        for topic in TOPICS.iter() {
            let quoted = topic.text.split("'quorate ").skip(1);
            let shown = topic.text.lines().filter_map(|line| line.strip_prefix("    quorate "));
            for named in quoted.chain(shown) {
                let verb: String = named.chars().take_while(char::is_ascii_lowercase).collect();
                assert!(command.find_subcommand(&verb).is_some(), "{}: there is no 'quorate {verb}'", topic.name);
            }
        }
    }

    #[test]
    fn every_topic_that_the_program_points_to_exists() {
        let mut folders = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src"))];
        let mut pointers = 0;
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                    continue;
                }
                let text = std::fs::read_to_string(&path).unwrap();
                let cites = |line: &&str| line.contains(concat!("docs", "/")) && !line.contains("include_str!");
                let cited = text.lines().filter(|line| !line.trim_start().starts_with("//")).find(cites);
                assert_eq!(cited, None, "{}: a master has no copy of the manual", path.display());
                for pointer in text.split("'quorate help ").skip(1) {
                    let name: String = pointer.chars().take_while(char::is_ascii_lowercase).collect();
                    let known = name.is_empty() || TOPICS.iter().any(|topic| topic.name == name);
                    assert!(known, "{}: there is no 'quorate help {name}'", path.display());
                    pointers += usize::from(!name.is_empty());
                }
            }
        }
        assert!(pointers > 5, "the pointers are written in another way now");
    }
}
