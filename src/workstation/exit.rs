//! The exit code of an error, and the repetition of requests that end as waiting.

use crate::progress::Wait;
use crate::remote::poll::{Poll, poll};
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::warnln;
use std::time::Duration;

/// Returns an error with this variant of [`Exit`] and a formatted message.
#[macro_export]
macro_rules! bail_as {
    ($exit:ident, $($message:tt)+) => {
        return Err(::anyhow::anyhow!($($message)+).context(::quorate_base::exit::Exit::$exit))
    };
}

/// Repeats `attempt` while it ends as waiting, for at most `limit`, and prints each new reason.
pub fn retry<T>(limit: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let ask = |_| match attempt() {
        Err(error) if of(&error) == Exit::Waiting => Poll::Pending(without_class(&error), Err(error)),
        ended => Poll::Ready(ended),
    };
    // Without a wait, the error is printed once, by the caller.
    let mut wait = Wait::default();
    let tell = |line: &str| {
        if !limit.is_zero() {
            wait.say(line);
        }
    };
    poll(limit, Duration::from_secs(1), tell, ask)
}

/// Returns an error's causes as one line, without the name of its exit code.
pub fn without_class(error: &anyhow::Error) -> String {
    let class = of(error).to_string();
    error.chain().map(ToString::to_string).filter(|cause| *cause != class).collect::<Vec<_>>().join(": ")
}

/// Prints each failure among `results`, and then fails with `summary`.
pub fn all(results: Vec<Result<()>>, summary: &str) -> Result<()> {
    match results.into_iter().filter_map(Result::err).inspect(|error| warnln!("quorate: {error:#}")).count() {
        0 => Ok(()),
        _ => Err(anyhow::anyhow!("{summary}").context(Exit::Failed)),
    }
}

/// Returns the exit code of an error: the one in its context, that of a master's own failure, or [`Exit::Unexpected`].
pub fn of(error: &anyhow::Error) -> Exit {
    match (error.downcast_ref::<Exit>(), error.downcast_ref()) {
        (Some(exit), _) => *exit,
        (None, Some(crate::remote::Error::Failed { code, .. })) => Exit::from_code(*code),
        (None, _) => Exit::Unexpected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::{Context, anyhow};

    #[test]
    fn an_error_ends_as_its_class_says_however_deep_it_stands() {
        let error = Err::<(), _>(anyhow!("cause")).context(Exit::NotTrusted).context("more").unwrap_err();
        assert_eq!(of(&error), Exit::NotTrusted);
        assert_eq!(of(&anyhow!("an error without a class")), Exit::Unexpected);
    }
}
