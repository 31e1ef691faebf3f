//! The FleetLock protocol (<https://coreos.github.io/zincati/development/fleetlock/protocol/>), by which zincati and
//! others ask whether a host may reboot: two POST requests, a header, and a body with two words. What a request asks
//! for and how it is answered; nothing here reads a socket.
//!
//! The protocol is made for one server of many clients. Here each master serves itself, on loopback: who asks is this
//! host, whatever `id` says, and the words only show in the reason of the turn.

use super::owner::FLEETLOCK;
use crate::quorum::membership::Safety;
use serde::{Deserialize, Serialize};

/// The largest body that is read, in bytes; a real one has about 100.
pub const BODY_LIMIT_BYTES: usize = 4096;
/// The header without which a request is none of this protocol: what a browser sends on its own never has it.
pub const HEADER: &str = "fleet-lock-protocol";
/// The most of `id` and of `group`, in bytes.
const WORD_LIMIT_BYTES: usize = 128;

/// A request of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ask {
    /// May this host reboot now? (`RecursiveLock`)
    PreReboot,
    /// This host does not reboot any longer, or is back. (`UnlockIfHeld`)
    SteadyState,
}

/// A request without its body.
#[derive(Debug, Clone, Copy)]
pub struct Head<'a> {
    /// Its method.
    pub method: &'a str,
    /// The path of its target.
    pub path: &'a str,
    /// The value of [`HEADER`].
    pub header: Option<&'a [u8]>,
}

/// The client's own statement of who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    /// An id of the host that the client made up.
    pub id: String,
    /// Its reboot group.
    pub group: String,
}

impl Client {
    /// Returns the reason of the turn.
    pub fn reason(&self) -> String {
        format!("{FLEETLOCK} {} {}", self.group, self.id)
    }
}

/// An HTTP status, with a body if the request has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetLockResponse {
    /// The HTTP status code.
    pub status: u16,
    /// None is success.
    pub failure: Option<Failure>,
}

/// The body of a failure, as the protocol has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// For programs.
    pub kind: String,
    /// For people.
    pub value: String,
}

impl FleetLockResponse {
    /// It may go, or it is back.
    pub const YES: FleetLockResponse = FleetLockResponse { status: 200, failure: None };

    /// Returns a failure.
    pub fn no(status: u16, kind: &str, value: impl Into<String>) -> Self {
        Self { status, failure: Some(Failure { kind: kind.to_owned(), value: value.into() }) }
    }
}

/// Reads what the head of a request asks for.
///
/// # Errors
/// The answer to one that asks for nothing there is.
pub fn ask(head: Head<'_>) -> Result<Ask, FleetLockResponse> {
    let ask = match head.path {
        "/v1/pre-reboot" => Ask::PreReboot,
        "/v1/steady-state" => Ask::SteadyState,
        _ => {
            return Err(FleetLockResponse::no(404, "unknown_path", "there is '/v1/pre-reboot' and '/v1/steady-state'"));
        }
    };
    if head.method != "POST" {
        return Err(FleetLockResponse::no(405, "unknown_method", "both take POST only"));
    }
    if head.header != Some(b"true") {
        return Err(FleetLockResponse::no(400, "missing_header", format!("the header '{HEADER}: true' is missing")));
    }
    Ok(ask)
}

/// Reads who asks from a body of at most [`BODY_LIMIT_BYTES`].
///
/// # Errors
/// The answer to one that is no such document.
pub fn client(body: &[u8]) -> Result<Client, FleetLockResponse> {
    #[derive(Deserialize)]
    struct Body {
        client_params: Params,
    }
    #[derive(Deserialize)]
    struct Params {
        id: String,
        group: String,
    }
    let wrong = |why: String| FleetLockResponse::no(400, "bad_body", why);
    let Body { client_params: Params { id, group } } =
        serde_json::from_slice(body).map_err(|error| wrong(format!("the body is no FleetLock document: {error}")))?;
    for (name, word) in [("id", &id), ("group", &group)] {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        if word.is_empty() || word.len() > WORD_LIMIT_BYTES || !word.bytes().all(plain) {
            return Err(wrong(format!("'{name}' is not 1 to {WORD_LIMIT_BYTES} letters, digits, '.', '-' or '_'")));
        }
    }
    Ok(Client { id, group })
}

/// Returns the answer to whoever asks to reboot and is ruled so.
pub fn ruled(ruling: &Safety) -> FleetLockResponse {
    match ruling {
        Safety::Safe => FleetLockResponse::YES,
        // The protocol's own way to say "another time": the client comes back.
        Safety::NotNow { why, until } => {
            FleetLockResponse::no(409, "not_now", format!("{why}; this waits for {until}"))
        }
        Safety::Never { why, instead } => FleetLockResponse::no(403, "never", format!("{why}; instead: {instead}")),
    }
}

#[cfg(test)]
mod tests;
