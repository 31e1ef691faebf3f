//! Decides whether an API server is fit for clients. `/readyz` passes although pods are locked out or Secrets unreadable.

use super::Result;

/// A server that has just become ready may still be filling its caches.
const ATTEMPTS: usize = 4;

/// The outcomes of one round of requests to a server.
#[derive(Debug)]
pub struct Answers {
    /// `/readyz`.
    pub ready: Result,
    /// A request with a service account token; none if no server has issued one.
    pub token: Option<Result>,
    /// The reading of Secrets that other masters wrote.
    pub secrets: Result,
}

/// The decision.
#[derive(Debug, PartialEq, Eq)]
pub enum Fitness {
    /// Pods can use it.
    Fit,
    /// Another round may succeed.
    NotYet(String),
    /// It is ready and fails pods, so it must not stay in service.
    Unfit(String),
}

/// Judges the `rounds` so far, the latest last.
pub fn judge(rounds: &[Answers]) -> Fitness {
    let fault = match rounds.last() {
        None => return Fitness::NotYet("the API server has not been checked".into()),
        Some(Answers { ready: Err(why), .. }) => return Fitness::NotYet(format!("the API server is not ready: {why}")),
        Some(Answers { token: Some(Err(why)), .. }) => {
            format!("the API server rejects pods' tokens; check its 'service-account-…' flags and keys ({why})")
        }
        Some(Answers { secrets: Err(why), .. }) => {
            format!("the API server cannot read the stored Secrets; check its encryption configuration ({why})")
        }
        Some(_) => return Fitness::Fit,
    };
    let ready_rounds = rounds.iter().rev().take_while(|round| round.ready.is_ok()).count();
    if ready_rounds < ATTEMPTS { Fitness::NotYet(fault) } else { Fitness::Unfit(fault) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::Error;

    /// Judges rounds in which `r`eadiness, the `t`oken, the `s`ecrets or nothing (`.`) fails.
    fn judged(rounds: &str) -> String {
        let round = |letter| {
            let [ready, token, secrets] =
                ['r', 't', 's'].map(|it| if it == letter { Err(Error::Failed("no".into())) } else { Ok(()) });
            Answers { ready, token: Some(token), secrets }
        };
        format!("{:?}", judge(&rounds.chars().map(round).collect::<Vec<_>>()))
    }

    #[test]
    fn a_ready_server_that_keeps_failing_pods_is_unfit() {
        for (rounds, expected) in [
            ("", "NotYet"),
            ("rts.", "Fit"),
            ("rrrrrr", "NotYet"),
            ("tttrttt", "NotYet"),
            ("rtttt", "Unfit(\"the API server rejects"),
            ("ssss", "Unfit(\"the API server cannot read"),
        ] {
            assert!(judged(rounds).starts_with(expected), "{rounds}: {}", judged(rounds));
        }
    }
}
