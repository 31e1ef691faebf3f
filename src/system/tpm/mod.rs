//! A monotonic counter in the TPM, which a restored copy of the disk cannot roll back, and the TPM's lockout.
//!
//! This file encodes the six commands (TPM 2.0 Library, Part 3; spec/decisions/013). [`counter`] and [`lockout`] send them
//! to the kernel's device.
//!
//! It may use no other folder.

pub mod counter;
mod device;
pub mod lockout;

use quorate_base::ident::Digest;
use serde::{Deserialize, Serialize};

/// The index of the counter. The TCG's registry of handles leaves 0x01800000 to 0x01bfffff to the owner of a machine.
const INDEX: u32 = 0x0180_7175;
/// `TPM_RH_OWNER`.
const OWNER: u32 = 0x4000_0001;
/// `TPM_RH_LOCKOUT`.
const LOCKOUT: u32 = 0x4000_000a;
/// `TPM_RS_PW`: the authorisation is a password, and this one is empty.
const PASSWORD: u32 = 0x4000_0009;
/// `TPM_ALG_SHA256`.
const SHA256: u16 = 0x000b;
/// `TPMA_NV`: a counter that owner and whoever names it may read and increment, and that no dictionary attack locks.
const ATTRIBUTES: u32 = 1 << 1 | 1 << 2 | 1 << 4 | 1 << 17 | 1 << 18 | 1 << 25;
/// `TPMA_NV_WRITTEN`, which the TPM adds with the first step.
const WRITTEN: u32 = 1 << 29;
/// `lockoutAuthSet` of `TPMA_PERMANENT`.
const HAS_PASSWORD: u32 = 1 << 2;
/// `inLockout` of `TPMA_PERMANENT`.
const LOCKED: u32 = 1 << 9;
/// The length of a count.
const COUNT_BYTES: u16 = 8;
/// The length of the head of each command and answer: tag, length and code.
const HEAD_BYTES: usize = 10;

/// The count of one machine's TPM.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Count {
    /// Tells the counter from that of another machine, and from one before the TPM was cleared.
    pub counter: Digest,
    /// Its steps so far.
    pub count: u64,
}

/// A command about the counter or the lockout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// `TPM2_NV_ReadPublic`: which counter is it?
    Identify,
    /// `TPM2_NV_DefineSpace`: make it.
    ///
    /// What tells it from the counter of another machine stands in the place of a policy. None of its attributes lets a
    /// policy do anything.
    Define(Digest),
    /// `TPM2_NV_Increment`.
    Increment,
    /// `TPM2_NV_Read`.
    Read,
    /// `TPM2_GetCapability` for `TPM_PT_PERMANENT`.
    ReadFlags,
    /// `TPM2_DictionaryAttackLockReset`.
    EndLockout,
}

impl Command {
    /// Returns it as the TPM reads it.
    pub fn bytes(self) -> Vec<u8> {
        let (code, handles, parameters): (u32, &[u32], Vec<u8>) = match self {
            Command::Identify => (0x0169, &[INDEX], Vec::new()),
            Command::Define(identity) => (0x012a, &[OWNER], definition(identity)),
            Command::Increment => (0x0134, &[INDEX, INDEX], Vec::new()),
            Command::Read => (0x014e, &[INDEX, INDEX], [COUNT_BYTES.to_be_bytes(), [0, 0]].concat()),
            // One entry of `TPM_CAP_TPM_PROPERTIES`.
            Command::ReadFlags => (0x017a, &[], [6_u32, 0x200, 1].map(u32::to_be_bytes).concat()),
            Command::EndLockout => (0x0139, &[LOCKOUT], Vec::new()),
        };
        let is_open = matches!(self, Command::Identify | Command::ReadFlags);
        let mut rest: Vec<u8> = handles.iter().flat_map(|handle| handle.to_be_bytes()).collect();
        if !is_open {
            // Its length, the session, and no nonce, attributes or password.
            let session = [PASSWORD.to_be_bytes().as_slice(), &[0; 5]].concat();
            rest.extend([&[0, 0, 0, 9], session.as_slice()].concat());
        }
        rest.extend(parameters);
        let tag: u16 = if is_open { 0x8001 } else { 0x8002 };
        let length = u32::try_from(HEAD_BYTES + rest.len()).unwrap_or(u32::MAX);
        [tag.to_be_bytes().as_slice(), &length.to_be_bytes(), &code.to_be_bytes(), &rest].concat()
    }
}

/// Returns the parameters of a definition: an empty password, and the public area of the index.
fn definition(identity: Digest) -> Vec<u8> {
    let policy = identity.bytes();
    let public = [
        INDEX.to_be_bytes().as_slice(),
        &SHA256.to_be_bytes(),
        &ATTRIBUTES.to_be_bytes(),
        &[0, 32],
        &policy,
        &COUNT_BYTES.to_be_bytes(),
    ]
    .concat();
    [&[0, 0, 0, 46], public.as_slice()].concat()
}

/// The reason why a TPM did not do as it was asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It has no such counter.
    #[error("quorate's counter does not exist")]
    Absent,
    /// The counter was made and never incremented.
    #[error("the counter is not initialised")]
    Unbegun,
    /// Another program's index lies there.
    #[error("its index 0x{INDEX:08x} holds something else than quorate's counter")]
    Taken,
    /// It answers with an error.
    #[error("it answers with error 0x{0:03x}")]
    Code(u32),
    /// It answers with something else.
    #[error("its response is malformed")]
    Form,
}

/// Returns the length of a whole answer, by its head.
pub fn length(head: &[u8]) -> Option<usize> {
    usize::try_from(u32::from_be_bytes(head.get(2..6)?.try_into().ok()?)).ok()
}

/// Returns what follows the head of an answer.
///
/// # Errors
/// The TPM refused.
pub fn body(answer: &[u8]) -> Result<&[u8], Refusal> {
    let (head, body) = answer.split_at_checked(HEAD_BYTES).ok_or(Refusal::Form)?;
    let code = head.get(6..).and_then(|code| code.try_into().ok()).map(u32::from_be_bytes);
    match code.ok_or(Refusal::Form)? {
        0 => Ok(body),
        // TPM_RC_HANDLE of the first handle.
        0x18b => Err(Refusal::Absent),
        // TPM_RC_NV_UNINITIALIZED.
        0x14a => Err(Refusal::Unbegun),
        code => Err(Refusal::Code(code)),
    }
}

/// Returns which counter the body of an answer to [`Command::Identify`] describes.
///
/// # Errors
/// It is none of quorate's.
pub fn identity(body: &[u8]) -> Result<Digest, Refusal> {
    let part = |from: usize, to: usize| body.get(from..to);
    let attributes = part(8, 12).and_then(|part| part.try_into().ok()).map(u32::from_be_bytes);
    let policy = part(14, 46).and_then(|part| part.try_into().ok()).map(Digest::computed);
    let is_ours =
        attributes.map(|attributes| attributes & !WRITTEN) == Some(ATTRIBUTES) && part(12, 14) == Some(&[0, 32]);
    policy.filter(|_| is_ours).ok_or(Refusal::Taken)
}

/// Returns the count in the body of an answer to [`Command::Read`].
///
/// # Errors
/// There is none.
pub fn count(body: &[u8]) -> Result<u64, Refusal> {
    // The length of the parameters and that of the buffer come before it.
    body.get(6..14).and_then(|part| part.try_into().ok()).map(u64::from_be_bytes).ok_or(Refusal::Form)
}

/// Returns whether the body of an answer to [`Command::ReadFlags`] shows a lockout without a lockout password. With a
/// password, one wrong guess would keep the owner from ending the lockout too.
fn can_end_lockout(body: &[u8]) -> Result<bool, Refusal> {
    // The flags follow `moreData`, capability, count and property.
    let flags = body.get(13..17).and_then(|part| part.try_into().ok()).map(u32::from_be_bytes).ok_or(Refusal::Form)?;
    Ok(flags & (LOCKED | HAS_PASSWORD) == LOCKED)
}
