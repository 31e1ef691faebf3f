//! The state that systemd hears of this process (`sd_notify(3)`). The one place that writes to the notification socket.
//!
//! A message to systemd is a list of lines, so a newline in a status would be a message of its own: `WATCHDOG=trigger`
//! kills the unit, `MAINPID=` gives it away. Status text is made one harmless line here, whatever went into it.

use crate::sanitize;
use nix::sys::socket::{AddressFamily, ControlMessage, MsgFlags, SockFlag, SockType, UnixAddr, sendmsg, socket};
use sd_notify::NotifyState;
use std::ffi::OsStr;
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;

/// One thing to say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State<'a> {
    /// The start, or a reload, is complete.
    Ready,
    /// A reload begins now.
    Reloading,
    /// The process is alive: systemd's watchdog begins anew.
    Watchdog,
    /// One line for `systemctl status`.
    Status(&'a str),
}

/// Tells systemd. Without one there is no socket, which is no error.
///
/// # Errors
/// The socket does not take the message, or the clock that [`State::Reloading`] needs cannot be read.
pub fn send(states: &[State<'_>]) -> io::Result<()> {
    let status = states.iter().find_map(|state| if let State::Status(text) = state { Some(*text) } else { None });
    let status = status.map(sanitize::sentence);
    let mut message = Vec::new();
    for state in states {
        match state {
            State::Ready => message.push(NotifyState::Ready),
            State::Reloading => message.extend([NotifyState::Reloading, NotifyState::monotonic_usec_now()?]),
            State::Watchdog => message.push(NotifyState::Watchdog),
            State::Status(_) => message.extend(status.as_deref().map(NotifyState::Status)),
        }
    }
    sd_notify::notify(&message)
}

/// The socket on which systemd listens.
const SOCKET: &str = "NOTIFY_SOCKET";

/// Gives systemd a copy of `descriptor` to keep for this unit, under `name`, after this process has ended. It is kept
/// even while nothing reads its other end: whoever does may be restarting.
///
/// # Errors
/// There is no systemd to keep it, or it does not take the message.
pub fn keep(name: &str, descriptor: BorrowedFd<'_>) -> io::Result<()> {
    let place = std::env::var_os(SOCKET)
        .ok_or_else(|| io::Error::new(ErrorKind::NotFound, "systemd offers this process no file descriptor store"))?;
    keep_at(&place, name, descriptor)
}

fn keep_at(place: &OsStr, name: &str, descriptor: BorrowedFd<'_>) -> io::Result<()> {
    let address = match place.as_bytes().split_first() {
        Some((b'@', name)) => UnixAddr::new_abstract(name)?,
        Some(_) | None => UnixAddr::new(place)?,
    };
    let from = socket(AddressFamily::Unix, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    let message = format!("FDSTORE=1\nFDPOLL=0\nFDNAME={}\n", sanitize::line(name));
    let descriptors = [descriptor.as_raw_fd()];
    let rights = [ControlMessage::ScmRights(&descriptors)];
    let parts = [IoSlice::new(message.as_bytes())];
    let sent = sendmsg(from.as_raw_fd(), &parts, &rights, MsgFlags::MSG_NOSIGNAL, Some(&address))?;
    if sent == message.len() { Ok(()) } else { Err(ErrorKind::WriteZero.into()) }
}

/// Has systemd close what it keeps for this unit under `name`.
///
/// # Errors
/// It does not take the message.
pub fn close(name: &str) -> io::Result<()> {
    let name = format!("FDNAME={}", sanitize::line(name));
    sd_notify::notify(&[NotifyState::Custom("FDSTOREREMOVE=1"), NotifyState::Custom(&name)])
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{ControlMessageOwned, recvmsg, send};
    use std::io::IoSliceMut;
    use std::os::fd::AsFd;
    use std::os::unix::net::UnixDatagram;

    #[test]
    fn systemd_is_given_the_descriptor_itself_and_its_name_is_one_line() {
        let directory = tempfile::tempdir().unwrap();
        let place = directory.path().join("notify");
        let systemd = UnixDatagram::bind(&place).unwrap();
        let (mut ours, theirs) = std::os::unix::net::UnixStream::pair().unwrap();
        keep_at(place.as_os_str(), "shutdown-1\nMAINPID=1", theirs.as_fd()).unwrap();
        drop(theirs);
        let mut bytes = [0_u8; 256];
        let mut parts = [IoSliceMut::new(&mut bytes)];
        let mut space = nix::cmsg_space!([i32; 1]);
        let seen = recvmsg::<UnixAddr>(systemd.as_raw_fd(), &mut parts, Some(&mut space), MsgFlags::empty()).unwrap();
        let length = seen.bytes;
        let Some(ControlMessageOwned::ScmRights(fds)) = seen.cmsgs().unwrap().next() else { panic!("no descriptor") };
        assert_eq!(send(fds[0], b"open", MsgFlags::empty()), Ok(4));
        nix::unistd::close(fds[0]).unwrap();
        let mut heard = String::new();
        io::Read::read_to_string(&mut ours, &mut heard).unwrap();
        assert_eq!(heard, "open", "what is kept is open as long as it is kept");
        let text = String::from_utf8(bytes[..length].to_vec()).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 3, "{text}");
        assert!(lines[..2] == ["FDSTORE=1", "FDPOLL=0"] && lines[2].starts_with("FDNAME=shutdown-1"), "{text}");
    }

    #[test]
    fn without_systemd_nothing_is_kept_and_that_is_an_error() {
        let (one, _other) = std::os::unix::net::UnixStream::pair().unwrap();
        assert!(keep_at(OsStr::new("/nonexistent/notify"), "x", one.as_fd()).is_err());
        assert!(keep_at(OsStr::new(""), "x", one.as_fd()).is_err());
    }
}
