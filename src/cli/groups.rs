//! The first page of `--help`, with the verbs grouped by where they run.

use super::Cli;
use clap::{Command, CommandFactory};

const WORKSTATION: &str = "On the workstation";
const BOTH: &str = "On the workstation or a master";
const MASTER: &str = "On a master";
const REFERENCE: &str = "Reference";
const EXAMPLE: &str = "
A new cluster ('quorate help genesis'):
  quorate init --help                    # write manifest.yaml with it
  quorate apply --key ~/.ssh/id_ed25519  # again after each edit
  quorate kubernetes up
";
/// The order of the verbs in help, manual pages and completions. Some exist only on Linux.
const ORDER: &str = "init apply fetch signers recover poweroff wipe destroy import migrate preflight check diff seed next receive \
    configure schema install pki enrol kubeadm kubernetes plan collect reconcile status turn reboot maintenance etcd \
    backup image report sign verify tolerance help completions man varlink";

/// Returns the definition of the command line, with the verbs in that order. A verb that it lacks comes first.
pub(super) fn ordered() -> Command {
    ORDER.split(' ').enumerate().fold(Cli::command(), |command, (place, name)| match command.find_subcommand(name) {
        // This also moves the verb to the end of the list.
        Some(_) => command.mut_subcommand(name, |verb| verb.display_order(place)),
        None => command,
    })
}

fn group(verb: &str) -> &'static str {
    match verb {
        "status" | "reboot" | "report" | "backup" | "import" | "migrate" | "preflight" => BOTH,
        "plan" | "turn" | "maintenance" | "etcd" => BOTH,
        "enrol" | "collect" | "reconcile" | "image" => MASTER,
        "schema" | "tolerance" | "help" | "completions" | "man" => REFERENCE,
        _ => WORKSTATION,
    }
}

/// Returns the definition of the command line with that page. clap itself has no headings for subcommands.
pub(super) fn command() -> Command {
    let command = ordered();
    let mut page = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for heading in [WORKSTATION, BOTH, MASTER, REFERENCE] {
        let verbs = command.get_subcommands().filter(|verb| !verb.is_hide_set() && group(verb.get_name()) == heading);
        let rows: String =
            verbs.map(|verb| format!("  {:<12} {}\n", verb.get_name(), verb.get_about().unwrap_or_default())).collect();
        if !rows.is_empty() {
            page += &format!("\n{heading}:\n{rows}");
        }
    }
    command.help_template(page + EXAMPLE + "\nOptions:\n{options}")
}
