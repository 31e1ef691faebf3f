//! `quorate etcd disable-auth`: turns off etcd's own authentication, which shuts quorate out.

use super::answer;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_etcd::survey::inspect::Inspector;
use std::io::{self, IsTerminal};
use zeroize::Zeroizing;

pub(super) async fn run(inspector: &Inspector, password: &str, json: bool) -> Result<Exit> {
    inspector.own.disable_auth(password).await.context(Exit::Failed)?;
    let line = "etcd's authentication is disabled; its users, roles and keys are unchanged";
    Ok(answer(json, || serde_json::json!({ "done": true }), line))
}

/// Reads the password of etcd's user root from the terminal, or as one line from standard input.
pub(super) fn password() -> Result<Zeroizing<String>> {
    let read = match io::stdin().is_terminal() {
        true => rpassword::prompt_password("password of etcd's user root: "),
        false => io::stdin().lines().next().unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into())),
    };
    let remedy = "cannot read the password of etcd's user root; use a terminal ('ssh -t') or pipe it in";
    read.map(Zeroizing::new).context(remedy).context(Exit::Usage)
}
