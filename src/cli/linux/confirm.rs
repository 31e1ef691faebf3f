//! Asks whoever sits at the terminal whether a manifest on trial is kept, and listens for signals meanwhile.
//!
//! A terminal that hangs up, a session that is closed and Ctrl-C all mean the same: take it back.

use anyhow::{Context, Result};
use quorate_master::reconcile::trial::{Asked, TrialDecision};
use std::sync::mpsc::{Receiver, Sender, channel};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

/// The source of answers.
#[derive(Debug)]
pub struct Confirmation {
    /// The way in which a person can answer, if there is one.
    pub asked: Asked,
    /// The answers so far.
    pub answers: Receiver<TrialDecision>,
    /// A second signal: whoever sends it does not want to wait for the way back.
    pub impatient: oneshot::Receiver<()>,
}

/// Begins to listen.
///
/// # Errors
/// A process without signals.
pub fn listen() -> Result<Confirmation> {
    let (tell, answers) = channel();
    let (hurry, impatient) = oneshot::channel();
    signals(tell.clone(), hurry)?;
    // Both: a question needs a reader and an answer.
    let terminal = quorate_workstation::consent::has_terminal();
    if terminal {
        // A thread of its own: reading a line cannot be given up, and ends with the process.
        std::thread::spawn(move || {
            let mut line = String::new();
            let read = std::io::stdin().read_line(&mut line);
            // The receiver is gone once the trial is over.
            let _ = tell.send(meaning(read.is_ok_and(|bytes| bytes > 0), &line));
        });
    }
    Ok(Confirmation { asked: if terminal { Asked::Person } else { Asked::NoPerson }, answers, impatient })
}

/// Returns what a line means; without one the terminal is gone.
fn meaning(there: bool, line: &str) -> TrialDecision {
    match line.trim().to_ascii_lowercase().as_str() {
        "" | "y" | "yes" if there => TrialDecision::Keep,
        _ if there => TrialDecision::TakeBack("the answer at the terminal was no".into()),
        _ => TrialDecision::TakeBack("the terminal was closed".into()),
    }
}

fn signals(tell: Sender<TrialDecision>, hurry: oneshot::Sender<()>) -> Result<()> {
    let listen = |kind| signal(kind).context("cannot wait for signals");
    let (mut interrupt, mut terminate, mut hangup) =
        (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?, listen(SignalKind::hangup())?);
    tokio::spawn(async move {
        let mut next = async || {
            tokio::select! {
                _ = interrupt.recv() => "interrupted",
                _ = terminate.recv() => "told to end",
                _ = hangup.recv() => "the session was lost",
            }
        };
        let _ = tell.send(TrialDecision::TakeBack(next().await.into()));
        next().await;
        let _ = hurry.send(());
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enter_keeps_and_everything_else_takes_back() {
        let table = [
            (true, "\n", true),
            (true, "Y\n", true),
            (true, "n\n", false),
            (true, "what?\n", false),
            (false, "", false),
        ];
        for (there, line, kept) in table {
            assert_eq!(meaning(there, line) == TrialDecision::Keep, kept, "{line:?}");
        }
    }
}
