//! `quorate status --watch`: the screen, drawn again every second, with what changed since it was opened.
//!
//! Every question has a short deadline, so it goes on when masters die, when etcd hangs, and when the file disappears
//! and comes back. Without a terminal it prints the screen once and then one line per change, for a log.

use super::status::paint;
use super::terminal::{self, Terminal};
use crate::cli::wrap::wrapped;
use anyhow::{Context, Result};
use futures_util::future::{FutureExt, select_all};
use jiff::Timestamp;
use nix::sys::signal::Signal;
use quorate_base::clock::now;
use quorate_base::colour;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_master::reconcile::live_status::{Reader, seen};
use quorate_master::status::changes::changes;
use quorate_master::status::human::{Paint, Tone};
use quorate_master::status::{Status, human};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::Receiver;

/// The pause between two readings of the document: as often as its ages change.
const PERIOD: Duration = Duration::from_secs(1);
/// The same on a console, which is drawn for as long as the host runs.
const CONSOLE_PERIOD: Duration = Duration::from_secs(5);
/// A serial console repeats its page after so many periods, for whoever has just connected.
const REPEAT_AFTER: u32 = 12;
/// The number of changes that stay on the screen.
const CHANGES_KEPT: usize = 8;

/// The reason why the next frame is drawn, or none is.
#[derive(Clone, Copy)]
enum Next {
    Draw,
    Suspend,
    End,
}

/// Watches the host of `paths` until a key or a signal ends it.
///
/// # Errors
/// A terminal that went away, or a process without signals.
pub async fn run(paths: &Paths, console: bool) -> Result<Exit> {
    let mut signals = Signals::listen().context("cannot wait for signals")?;
    let mut period = tokio::time::interval(if console { CONSOLE_PERIOD } else { PERIOD });
    period.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut unchanged = 0;
    let mut terminal = colour::drawable(&io::stdout()).then(Terminal::take).transpose()?;
    let mut keys = terminal.as_ref().filter(|terminal| terminal.hears_keys()).map(|_| terminal::keys());
    let mut view = View::default();
    let mut reader = if console { Reader::Console } else { Reader::this_user() };
    loop {
        // A dead member makes each frame last the whole period, so keys and signals come first.
        let next = tokio::select! {
            biased;
            next = signals.next() => next,
            key = pressed(&mut keys) => if matches!(key, b'q' | b'Q') { Next::End } else { continue },
            _ = period.tick() => Next::Draw,
        };
        match next {
            Next::End => return Ok(Exit::Fine),
            Next::Suspend => {
                let is_taken = terminal.take().is_some();
                // Stops this process here; SIGCONT lets it go on.
                nix::sys::signal::raise(Signal::SIGSTOP).context("cannot be suspended")?;
                terminal = is_taken.then(Terminal::take).transpose()?;
            }
            Next::Draw => {}
        }
        let now = now();
        let first = view.is_new();
        let booting = console && !paths.status().exists();
        let news = if booting {
            Vec::new()
        } else {
            view.see(seen(paths, &mut reader).await.map_err(|error| format!("{error:#}")), now)
        };
        if console {
            let header = super::console::header(paths).await + if booting { "starting\n" } else { "" };
            unchanged = if news.is_empty() && header == view.header { (unchanged + 1) % REPEAT_AFTER } else { 0 };
            view.header = header;
        }
        let mut out = io::stdout().lock();
        let written = match &terminal {
            Some(terminal) => {
                let ends = match (console, terminal.hears_keys()) {
                    (true, _) => "every 5 s; log in by SSH",
                    (_, true) => "every second; q quits",
                    (_, false) => "every second; Ctrl-C ends",
                };
                out.write_all(frame(&view, now, size(), paint(), ends).as_bytes())
            }
            None if console && unchanged == 0 => write!(out, "\n--- {now:.0}\n{}", view.screen(now, Paint::Plain)),
            None if first && !console => write!(out, "{}", view.screen(now, Paint::Plain)),
            None => news.iter().try_for_each(|line| writeln!(out, "{now:.0}  {line}")),
        };
        match written.and_then(|()| out.flush()) {
            // The reader of the pipe left.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Exit::Fine),
            result => result.context("cannot write to the terminal")?,
        }
    }
}

/// Returns the next key; never, where none is heard or will come.
async fn pressed(keys: &mut Option<Receiver<u8>>) -> u8 {
    if let Some(keys) = keys
        && let Some(key) = keys.recv().await
    {
        return key;
    }
    std::future::pending().await
}

/// The signals that a terminal and a supervisor send.
struct Signals(Vec<(tokio::signal::unix::Signal, Next)>);

impl Signals {
    fn listen() -> io::Result<Self> {
        let ending = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT].map(|kind| (kind, Next::End));
        let all = ending.into_iter().chain([(Signal::SIGTSTP, Next::Suspend), (Signal::SIGWINCH, Next::Draw)]);
        let listen = |(kind, next)| Ok((signal(SignalKind::from_raw(kind as i32))?, next));
        all.map(listen).collect::<io::Result<_>>().map(Self)
    }

    async fn next(&mut self) -> Next {
        let received = self.0.iter_mut().map(|(signal, next)| signal.recv().map(|_| *next).boxed_local());
        select_all(received).await.0
    }
}

/// The picture so far.
#[derive(Debug, Default)]
struct View {
    /// The lines above the status, on a console.
    header: String,
    /// The last document, with the time at which it was read.
    last: Option<(Status, Timestamp)>,
    /// The reason why there is none just now.
    fault: Option<String>,
    /// Newest first.
    changes: VecDeque<(Timestamp, String)>,
}

impl View {
    fn is_new(&self) -> bool {
        self.last.is_none() && self.fault.is_none()
    }

    /// Takes one reading and tells what it changes.
    fn see(&mut self, reading: Result<Status, String>, now: Timestamp) -> Vec<String> {
        let news = match reading {
            Ok(status) => {
                let mut news = Vec::new();
                if self.fault.take().is_some() {
                    news.push("the status document can be read".into());
                }
                if let Some((before, read)) = &self.last {
                    news.extend(changes((before, *read), (&status, now)));
                }
                self.last = Some((status, now));
                news
            }
            Err(fault) if self.fault.as_ref() == Some(&fault) => Vec::new(),
            Err(fault) => {
                self.fault = Some(fault.clone());
                vec![fault]
            }
        };
        for line in &news {
            self.changes.push_front((now, line.clone()));
        }
        self.changes.truncate(CHANGES_KEPT);
        news
    }

    /// Returns the screen of the last document; a document that cannot be read does not hide what was seen before.
    fn screen(&self, now: Timestamp, paint: Paint) -> String {
        self.drawn(now, paint, human::render)
    }

    fn drawn(&self, now: Timestamp, paint: Paint, render: fn(&Status, Timestamp, Paint) -> String) -> String {
        let fault = self.fault.as_ref().map(|fault| format!("{}  {fault}\n\n", paint.tone(Tone::Bad, "unreadable")));
        let screen = self.last.as_ref().map(|(status, _)| render(status, now, paint));
        self.header.clone() + &fault.unwrap_or_default() + &screen.unwrap_or_default()
    }
}

/// Columns and rows.
type Size = (usize, usize);

/// Returns one frame: the screen above, the changes below; what does not fit is cut at the end of the screen, and said.
fn frame(view: &View, now: Timestamp, (columns, rows): Size, paint: Paint, ends: &str) -> String {
    let mut below = vec![String::new()];
    // A console has 25 rows, and its header needs those of the changes.
    below.extend(
        view.changes
            .iter()
            .filter(|_| view.header.is_empty())
            .map(|(at, line)| format!("{}  {line}", paint.tone(Tone::Faint, &format!("{at:.0}")))),
    );
    below.push(paint.tone(Tone::Faint, ends));
    below.truncate(rows);
    let room = rows - below.len();
    let lines = |screen: &str| -> Vec<String> { wrapped(screen, columns.max(1)).lines().map(str::to_owned).collect() };
    let mut above = lines(&view.screen(now, paint));
    if above.len() > room {
        // In a window that is too low, what to do stands above what is only good to know.
        above = lines(&view.drawn(now, paint, human::render_urgent));
    }
    if above.len() > room {
        let hidden = above.len() + 1 - room.max(1);
        above.truncate(room.saturating_sub(1));
        if room > 0 {
            above.push(paint.tone(Tone::Faint, &format!("… {hidden} more lines: 'quorate status'")));
        }
    }
    // Home; each line clears its own rest; the rest of the window is cleared at the end. So nothing flickers.
    let lines: Vec<String> = above.iter().chain(&below).map(|line| clipped(line, columns)).collect();
    format!("\x1b[H{}\x1b[K\x1b[J", lines.join("\x1b[K\r\n"))
}

/// Returns `line` cut to `columns` letters, the last one saying so; escape sequences take no room.
fn clipped(line: &str, columns: usize) -> String {
    let (mut out, mut taken, mut escape) = (String::new(), 0, false);
    let mut cut_at = 0;
    for letter in line.chars() {
        escape |= letter == '\x1b';
        if escape {
            escape = letter != 'm';
        } else {
            taken += 1;
            if taken == columns {
                cut_at = out.len();
            }
        }
        out.push(letter);
    }
    if taken > columns {
        out.truncate(cut_at);
        // Whatever colour was open ends here.
        out.push_str(if columns > 0 { "…\x1b[0m" } else { "\x1b[0m" });
    }
    out
}

/// Returns the size of the window; a terminal that does not say has the size of the first ones.
fn size() -> Size {
    terminal_size::terminal_size().map_or((80, 24), |(columns, rows)| (columns.0.into(), rows.0.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(case: &str) -> Status {
        let path = format!("{}/tests/cli/status/cases/{case}/status.json", env!("CARGO_MANIFEST_DIR"));
        quorate_master::status::document::read(std::path::Path::new(&path)).unwrap()
    }

    fn at(second: i64) -> Timestamp {
        // 2026-11-22T20:00:00Z, when the cases were seen.
        Timestamp::from_second(1_795_377_600 + second).unwrap()
    }

    #[test]
    fn the_view_outlives_its_document_and_its_masters() {
        let mut view = View::default();
        assert!(view.see(Ok(document("converged")), at(1)).is_empty());
        assert_eq!(view.see(Err("gone".into()), at(2)), ["gone"]);
        assert!(view.see(Err("gone".into()), at(3)).is_empty(), "told once");
        let screen = view.screen(at(3), Paint::Plain);
        assert!(screen.starts_with("unreadable  gone\n") && screen.contains("m3"), "{screen}");
        let news = view.see(Ok(document("active-master-dead")), at(4));
        assert_eq!(news[0], "the status document can be read");
        assert!(news.contains(&"the VIP moved from m1 to m2".to_owned()), "{news:?}");
    }

    #[test]
    fn a_frame_never_exceeds_the_window_and_keeps_the_changes() {
        let mut view = View::default();
        view.see(Ok(document("quorum-lost")), at(1));
        view.see(Ok(document("active-master-dead")), at(2));
        for (columns, rows) in [(80, 24), (20, 6), (200, 100), (1, 1), (40, 0)] {
            let frame = frame(&view, at(2), (columns, rows), Paint::Colour, "every second; q quits");
            assert!(frame.lines().count() <= rows.max(1), "{columns}×{rows}");
            assert!(rows < 24 || frame.contains("→"), "{columns}×{rows}: {frame}");
        }
        let frame = frame(&view, at(2), (80, 24), Paint::Plain, "every second; q quits");
        assert!(frame.contains("  do   "), "the remedy is on a small screen too: {frame}");
        let low = super::frame(&view, at(2), (80, 12), Paint::Plain, "every second; q quits");
        assert!(low.contains("more lines"), "what is hidden is said: {low}");
    }

    #[test]
    fn escape_sequences_take_no_room() {
        assert_eq!(clipped("\x1b[31mdown\x1b[0m", 4), "\x1b[31mdown\x1b[0m");
        assert_eq!(clipped("\x1b[31mdown\x1b[0m", 3), "\x1b[31mdo…\x1b[0m");
        assert_eq!(clipped("down", 0), "\x1b[0m");
    }
}
