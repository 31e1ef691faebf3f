//! A recording, decided again.

use super::{Entry, Line};
use crate::machine::{Action, Event, Machine};
use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead, Read as _};

/// The extent of a recording in which everything was decided as before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Replayed {
    /// The virtual routers.
    pub routers: u64,
    /// The events at them.
    pub events: u64,
    /// Their actions.
    pub actions: u64,
}

impl fmt::Display for Replayed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { routers, events, actions } = self;
        write!(f, "{events} events at {routers} virtual routers lead to the same {actions} actions again")
    }
}

/// The reason why a recording does not come out the same.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// It cannot be read.
    #[error("line {line} cannot be read")]
    Read {
        /// From 1 on.
        line: u64,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// It is something else, or from a version that wrote it differently.
    #[error("line {line} is not in this version's recording format")]
    Foreign {
        /// From 1 on.
        line: u64,
        /// The mistake.
        #[source]
        source: serde_json::Error,
    },
    /// A line is about a virtual router that never began.
    #[error("line {line} is about a virtual router whose beginning is missing: record from the start of the daemon")]
    Headless {
        /// From 1 on.
        line: u64,
    },
    /// The machine does something else than was done.
    #[error("line {line}: the daemon did {recorded}, and by the same events this version does {decided}")]
    Differs {
        /// From 1 on.
        line: u64,
        /// The recorded action.
        recorded: String,
        /// The action by the same events.
        decided: String,
    },
}

/// Lives through a recording with machines of this version. A last line without an end is that of a killed daemon.
///
/// # Errors
/// The first line that does not come out the same.
pub fn replay(mut recording: impl BufRead) -> Result<Replayed, ReplayError> {
    const MOST_LINE_BYTES: u64 = 1 << 20;
    let mut machines = BTreeMap::new();
    let (mut replayed, mut text) = (Replayed::default(), Vec::new());
    for line in 1.. {
        text.clear();
        let mut limited = recording.by_ref().take(MOST_LINE_BYTES + 1);
        limited.read_until(b'\n', &mut text).map_err(|source| ReplayError::Read { line, source })?;
        if limited.limit() == 0 {
            let why = format!("it is longer than the limit of {MOST_LINE_BYTES} bytes; check that this is a recording");
            return Err(ReplayError::Read { line, source: io::Error::other(why) });
        }
        if text.last() != Some(&b'\n') {
            break;
        }
        let Line { router, entry } =
            serde_json::from_slice(&text).map_err(|source| ReplayError::Foreign { line, source })?;
        if let Entry::Began { rules, .. } = entry {
            machines.insert(router, Machine::new(rules));
            replayed.routers += 1;
            continue;
        }
        let machine = machines.get_mut(&router).ok_or(ReplayError::Headless { line })?;
        let differs = |recorded: Option<Action>, decided: Option<Action>| {
            let text = |action: Option<Action>| action.map_or("nothing".to_owned(), |action| format!("{action:?}"));
            Err(ReplayError::Differs { line, recorded: text(recorded), decided: text(decided) })
        };
        match entry {
            Entry::Event { at, what } => {
                // Packets and timers find everything done that was decided before.
                if matches!(what, Event::Heard(_) | Event::Timeout)
                    && let Some(undone) = machine.poll_action()
                {
                    return differs(None, Some(undone));
                }
                machine.handle(what, at);
                replayed.events += 1;
            }
            Entry::Action(recorded) => {
                let decided = machine.poll_action();
                if decided != Some(recorded) {
                    return differs(Some(recorded), decided);
                }
                replayed.actions += 1;
            }
            Entry::Began { .. } => {}
        }
    }
    Ok(replayed)
}

#[cfg(test)]
mod tests {
    use super::super::{Recording, write};
    use super::*;
    use crate::config::{Fence, Router};
    use crate::machine::Sources;
    use crate::time::Time;
    use serde_json::json;
    use std::time::Duration;

    /// Returns the recording of a router that becomes Active on a quiet link.
    fn recorded() -> String {
        let config: Router = serde_json::from_value(json!({
            "vrid": 51, "link": "eth0", "priority": 200, "unhealthyPriority": 184, "healthyFrom": 252,
            "advertIntervalCs": 10, "preempt": "never", "transport": "multicast", "addresses": ["10.9.0.100"]
        }))
        .unwrap();
        let (mut recording, lines) = Recording::new();
        let mut router = crate::router::Router::new(&config, 0, Fence::Lease);
        router.record(&mut recording, Fence::Lease);
        let mut now = Time::from_nanos(1_000_000_000);
        router.handle(Event::Link(Sources { v4: Some([10, 9, 0, 11].into()), v6: None }), now);
        while router.poll_action().is_some() {}
        for _ in 0..20 {
            now = router.machine.next_timeout().unwrap().after(Duration::from_micros(70));
            router.handle_timeout(now);
            while router.poll_action().is_some() {}
        }
        drop((router, recording));
        let file = tempfile::NamedTempFile::new().unwrap();
        write(file.reopen().unwrap(), &lines).unwrap();
        std::fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn what_was_recorded_is_decided_again_and_any_other_decision_is_named() {
        let text = recorded();
        let replayed = replay(text.as_bytes()).unwrap();
        assert_eq!((replayed.routers, replayed.events), (1, 21));
        assert!(replayed.actions > 30, "{replayed}");
        let wrong = |text: &str| replay(text.as_bytes()).unwrap_err().to_string();
        assert_eq!(
            wrong(&text.replacen("\"sendAdvert\":{\"priority\":200}", "\"sendAdvert\":{\"priority\":201}", 1)),
            "line 5: the daemon did SendAdvert { priority: 201 }, and by the same events this version does SendAdvert \
             { priority: 200 }"
        );
        let without = |part: &str| {
            let at = text.lines().position(|line| line.contains(part)).unwrap();
            text.lines().enumerate().filter(move |(line, _)| *line != at).map(|(_, line)| format!("{line}\n"))
        };
        assert!(
            wrong(&without("installVip").collect::<String>())
                .contains("by the same events this version does InstallVip")
        );
        assert!(wrong(&without("began").collect::<String>()).starts_with("line 1 is about a virtual router whose"));
        assert!(wrong("{}\n").starts_with("line 1 is not in this version's recording format"));
        let cut = replay(&text.as_bytes()[..text.len() - 1]).unwrap();
        assert_eq!(cut.actions, replayed.actions - 1, "a killed daemon leaves half a line");
    }
}
