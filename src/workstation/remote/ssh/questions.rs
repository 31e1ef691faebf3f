//! Asks the questions of all ssh processes one at a time, and each key's passphrase once. They run this program as their
//! `SSH_ASKPASS`, which passes the question to the command that started them. That reaches jump hosts' logins too.

use crate::progress::IS_ASKING;
use quorate_base::out::shown;
use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::sync::atomic::Ordering;
use std::{env, fs};
use zeroize::Zeroizing;

const SOCKET: &str = "QUORATE_QUESTIONS";

/// This program and its socket. None without a terminal, or if the user has chosen a program for the questions.
static SERVER: LazyLock<Option<(PathBuf, PathBuf)>> = LazyLock::new(|| {
    (super::is_attended() && env::var_os("SSH_ASKPASS_REQUIRE").is_none()).then_some(())?;
    let socket = super::sharing::SOCKETS.as_ref()?.0.join("questions");
    let listener = UnixListener::bind(&socket).ok()?;
    std::thread::spawn(move || serve(&listener));
    Some((env::current_exe().ok()?, socket))
});

/// Has `program`, which is one of OpenSSH's, ask through this command.
pub fn route_questions(program: &mut Command) {
    if let Some((own, socket)) = &*SERVER {
        program.env("SSH_ASKPASS", own).env("SSH_ASKPASS_REQUIRE", "force").env(SOCKET, socket);
    }
}

/// Passes one question on and prints its answer. None unless ssh has started this process for that.
pub fn relay_question() -> Option<io::Result<()>> {
    let (socket, prompt) = env::var_os(SOCKET).zip(env::args().nth(1))?;
    let is_notice = env::var_os("SSH_ASKPASS_PROMPT").is_some_and(|kind| kind == "none");
    Some(UnixStream::connect(socket).and_then(|mut stream| {
        writeln!(stream, "{}", serde_json::json!([std::os::unix::process::parent_id(), is_notice, prompt]))?;
        let length = io::copy(&mut stream, &mut io::stdout())?;
        if length > 0 { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }))
}

fn serve(listener: &UnixListener) {
    // Each passphrase with the processes that have got it. One that asks again has found it wrong.
    let mut passphrases = HashMap::<String, (Zeroizing<String>, Vec<u32>)>::new();
    for mut stream in listener.incoming().flatten() {
        let line = BufReader::new(&stream).lines().next().and_then(Result::ok).unwrap_or_default();
        let Ok((asker, is_notice, prompt)) = serde_json::from_str::<(u32, bool, String)>(&line) else { continue };
        let (answer, mut askers) = match passphrases.remove(&prompt).filter(|(_, askers)| !askers.contains(&asker)) {
            Some(known) => known,
            None => {
                IS_ASKING.store(true, Ordering::Relaxed);
                let typed = ask(&shown(&prompt), is_notice);
                IS_ASKING.store(false, Ordering::Relaxed);
                let Ok(typed) = typed else { continue };
                (typed.into(), Vec::new())
            }
        };
        let _or_ssh_has_ended = writeln!(stream, "{}", *answer);
        askers.push(asker);
        passphrases.extend(prompt.starts_with("Enter passphrase").then_some((prompt, (answer, askers))));
    }
}

fn ask(prompt: &str, is_notice: bool) -> io::Result<String> {
    if !is_notice && !prompt.contains("yes/no") && !prompt.contains("'yes'") {
        return rpassword::prompt_password(prompt);
    }
    let mut terminal = fs::File::options().read(true).write(true).open("/dev/tty")?;
    write!(terminal, "{prompt}{}", if is_notice { "\n" } else { "" })?;
    BufReader::new(terminal).lines().take(usize::from(!is_notice)).collect()
}
