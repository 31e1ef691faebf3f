//! Tells a run of reconcile as it happens: lines for a terminal, structured entries for the journal, one status
//! line for systemd.
//!
//! One line per fact: a wait is printed once, and again only when its reason changes.

mod console;

use jiff::Timestamp;
use quorate_base::clock::now;
use quorate_base::code::Code;
use quorate_base::journal::{Log, chain};
use quorate_base::message::Message;
use quorate_base::plan::{Blocked, Hold, Plan};
use quorate_base::sanitize::sentence;
use quorate_base::{colour, journal, notify};
use quorate_master::reconcile::Action;
use quorate_master::reconcile::apply::{Event, Failure};
use quorate_master::status::Status;
use quorate_master::status::findings::{Finding, findings};
use quorate_master::status::human::{Paint, Tone};
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// The destination of lines.
#[derive(Debug)]
enum Sink {
    /// To whoever started the program.
    Stderr(Paint),
    /// To a terminal beside what others write there, the console; opened for each line.
    Console(&'static Path),
    /// To a test.
    #[cfg(test)]
    Kept(std::rc::Rc<std::cell::RefCell<Vec<u8>>>),
}

/// Tells one run.
#[derive(Debug)]
pub struct Narrator {
    log: Log,
    /// For lines: stderr of a shell; beside the journal, a console that stdout is connected to.
    lines: Option<Sink>,
    started: Instant,
    /// The time when the run gives up waiting.
    until: Timestamp,
    told: BTreeSet<Blocked>,
    /// The waits that were shown since the last step.
    awaited: BTreeSet<String>,
}

impl Narrator {
    /// Returns the narrator of this process, whose run waits for `patience` at most.
    pub fn new(patience: Duration) -> Self {
        let log = journal::start();
        let paint = if colour::wanted(&std::io::stderr()) { Paint::Colour } else { Paint::Plain };
        let lines = match log {
            Log::Stderr => Some(Sink::Stderr(paint)),
            // A person at the console of a master that waits has to see for what; a pipe has no reader who waits.
            Log::Journal => console::is_stdout().then_some(Sink::Console(Path::new(console::PLACE))),
        };
        Self::to(log, lines, patience)
    }

    fn to(log: Log, lines: Option<Sink>, patience: Duration) -> Self {
        let until = now().checked_add(patience).unwrap_or(Timestamp::MAX);
        Self { log, lines, started: Instant::now(), until, told: BTreeSet::new(), awaited: BTreeSet::new() }
    }

    /// Tells one event.
    pub fn tell(&mut self, event: &Event<'_>) {
        match event {
            Event::Planned(_, plan) => self.planned(plan),
            Event::Begun(step) => systemd_status(&step.action.to_string()),
            Event::Progress(text) => self.awaits(&format!("{text}; {}", self.limit())),
            Event::Done(step) => {
                self.awaited.clear();
                let (action, why) = (sentence(&step.action.to_string()), sentence(&step.why));
                if self.log == Log::Journal {
                    tracing::info!(
                        message_id = Message::Done.id(),
                        quorate_step = action,
                        quorate_reason = why,
                        "done: {action} ({why})"
                    );
                }
                self.line(Tone::Good, Message::Done, &action, &why);
            }
            Event::Failed(failure) => self.failed(failure),
        }
    }

    /// Tells something that is not part of a plan, such as a refused drop.
    pub fn note(&mut self, message: Message, tone: Tone, text: &str) {
        self.coded(None, message, tone, text);
    }

    /// Logs the findings that the previous run did not have. Blocked items have their own entries.
    pub fn findings(&self, before: Option<&Status>, status: &Status) {
        let mut known: Vec<_> = before.iter().flat_map(|it| findings(it, it.at)).map(|it| it.code).collect();
        known.extend(status.blocked.iter().map(|blocked| blocked.code));
        for Finding { code, what, why, remedy, .. } in findings(status, status.at) {
            if self.log == Log::Journal && !known.contains(&code) {
                let (message_id, quorate_code) = (Message::Note.id(), code.name());
                tracing::info!(message_id, quorate_code, quorate_reason = why, "note: {what} [{code}] ({remedy})");
            }
        }
    }

    /// Tells a note, and gives its journal entry the code.
    pub fn coded(&mut self, code: Option<Code>, message: Message, tone: Tone, text: &str) {
        let (message_id, quorate_code) = (message.id(), code.map(Code::name));
        let text = &sentence(text);
        if self.log == Log::Journal {
            match tone {
                Tone::Bad => tracing::error!(message_id, quorate_code, "{message}: {text}"),
                Tone::Watch | Tone::Less => tracing::warn!(message_id, quorate_code, "{message}: {text}"),
                Tone::Good | Tone::Faint | Tone::Strong => {
                    tracing::info!(message_id, quorate_code, "{message}: {text}")
                }
            }
        }
        self.line(tone, message, text, "");
    }

    fn planned(&mut self, plan: &Plan<Action>) {
        let now: BTreeSet<Blocked> = plan.blocked.iter().cloned().collect();
        for blocked in now.difference(&self.told) {
            let limit = match blocked.hold {
                Hold::Waiting => format!("; {}", self.limit()),
                Hold::Refused => String::new(),
            };
            self.obstacle(blocked, &limit);
        }
        if let Some(blocked) = plan.blocked.first() {
            systemd_status(&format!("{}: {}; {}", blocked.what, blocked.why, self.limit()));
        }
        self.told = now;
    }

    /// Tells what is not done, why, and what unblocks it.
    pub fn blocked(&self, blocked: &Blocked) {
        self.obstacle(blocked, "");
    }

    fn obstacle(&self, blocked: &Blocked, limit: &str) {
        let what = sentence(&format!("{}: {}", blocked.part, blocked.what));
        let (why, unblock) = (sentence(&blocked.why), sentence(&blocked.unblock));
        let (tone, message) = match blocked.hold {
            Hold::Refused => (Tone::Bad, Message::Refused),
            Hold::Waiting => (Tone::Watch, Message::Waiting),
        };
        let (message_id, quorate_code) = (message.id(), blocked.code.name());
        let detail = format!("{why}; unblocked by: {unblock}{limit}");
        let text = format!("{message}: {what} ({detail}) [{quorate_code}]");
        match (self.log, blocked.hold) {
            (Log::Journal, Hold::Refused) => tracing::error!(message_id, quorate_code, quorate_reason = why, "{text}"),
            (Log::Journal, Hold::Waiting) => tracing::warn!(message_id, quorate_code, quorate_reason = why, "{text}"),
            (Log::Stderr, _) => {}
        }
        self.line(tone, message, &what, &format!("{detail} [{quorate_code}]"));
    }

    /// Returns the end of waiting, as a time of day: a line that is not written again has to stay true.
    pub fn limit(&self) -> String {
        format!("until {} UTC at most", self.until.strftime("%H:%M:%S"))
    }

    /// Tells what is awaited, once.
    pub fn awaits(&mut self, text: &str) {
        let text = &sentence(text);
        if !self.awaited.insert(text.to_owned()) {
            return;
        }
        systemd_status(text);
        if self.log == Log::Journal {
            tracing::info!(message_id = Message::Waiting.id(), "{text}");
        }
        self.line(Tone::Watch, Message::Waiting, text.strip_prefix("waiting ").unwrap_or(text), "");
    }

    fn failed(&mut self, failure: &Failure) {
        let (step, causes) = (sentence(&failure.step.action.to_string()), chain(&failure.error));
        if self.log == Log::Journal {
            let (message_id, quorate_code) = (Message::Failed.id(), Code::StepFailed.name());
            tracing::error!(message_id, quorate_code, quorate_step = %step, quorate_reason = %causes, "failed: {step} ({causes})");
        }
        self.line(Tone::Bad, Message::Failed, &step, &causes);
    }

    fn line(&self, tone: Tone, message: Message, text: &str, why: &str) {
        let Some(sink) = &self.lines else { return };
        let paint = match sink {
            Sink::Stderr(paint) => *paint,
            _ => Paint::Plain,
        };
        let seconds = paint.tone(Tone::Faint, &format!("{:6.1}s", self.started.elapsed().as_secs_f32()));
        let why = if why.is_empty() { String::new() } else { paint.tone(Tone::Faint, &format!("  {why}")) };
        let line = format!("{seconds} {} {text}{why}", paint.tone(tone, &format!("{message:>9}")));
        // A terminal that hung up is no reason to leave a run half done.
        let _ = match sink {
            Sink::Stderr(_) => writeln!(std::io::stderr(), "{line}"),
            Sink::Console(place) => console::write_line(place, &format!("quorate: {line}")),
            #[cfg(test)]
            Sink::Kept(text) => writeln!(text.borrow_mut(), "{line}"),
        };
    }
}

/// Shows text in `systemctl status` while a unit works. Outside a unit systemd does not listen, which is no error.
fn systemd_status(text: &str) {
    let _ = notify::send(&[notify::State::Status(text)]);
}

#[cfg(test)]
mod tests;
