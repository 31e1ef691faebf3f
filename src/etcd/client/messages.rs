//! The messages of etcd's interface that quorate sends and reads, by the numbers of etcd's `rpc.proto`, `kv.proto` and
//! `v3lock.proto`. They are the same in 3.4 to 3.7; what an answer has beyond them is skipped.
//!
//! Written down here and not generated: a generator would want `protoc` on each machine that builds quorate
//! (spec/decisions/004-etcd-client.md). `tests/etcd` holds them against real members.

use prost::Message;

/// The end of a range that has none; as a beginning, the first key that can be.
const OPEN: &[u8] = b"\0";

#[derive(Clone, PartialEq, Message)]
pub struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    #[prost(int64, tag = "3")]
    pub revision: i64,
}

/// One key as a member has it.
#[derive(Clone, PartialEq, Message)]
pub struct KeyValue {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    #[prost(bytes = "vec", tag = "5")]
    pub value: Vec<u8>,
}

impl KeyValue {
    /// Returns what follows `prefix` in the key, if that is text.
    pub fn below(&self, prefix: &str) -> Option<&str> {
        std::str::from_utf8(&self.key).ok()?.strip_prefix(prefix)
    }
}

/// A read. With quorum, unless `serializable`.
#[derive(Clone, PartialEq, Message)]
pub struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub range_end: Vec<u8>,
    #[prost(int64, tag = "3")]
    pub limit: i64,
    #[prost(int64, tag = "4")]
    pub revision: i64,
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    #[prost(bool, tag = "9")]
    pub count_only: bool,
}

impl RangeRequest {
    /// Reads one key.
    pub fn key(key: &str) -> Self {
        Self { key: key.into(), ..Self::default() }
    }

    /// Reads every key that begins with `prefix`; with an empty one, all keys.
    pub fn below(prefix: &[u8]) -> Self {
        if prefix.is_empty() {
            return Self::from_on(OPEN);
        }
        Self { key: prefix.into(), range_end: behind(prefix), ..Self::default() }
    }

    /// Reads every key from `first` on.
    pub fn from_on(first: &[u8]) -> Self {
        let first = if first.is_empty() { OPEN } else { first };
        Self { key: first.into(), range_end: OPEN.into(), ..Self::default() }
    }

    /// Takes what this member has: answered without quorum, and possibly stale.
    pub fn locally(self) -> Self {
        Self { serializable: true, ..self }
    }
}

/// Returns the first key behind all that begin with `prefix`.
fn behind(prefix: &[u8]) -> Vec<u8> {
    // Behind 0xff comes nothing of the same length.
    let Some(last) = prefix.iter().rposition(|byte| *byte != u8::MAX) else { return OPEN.into() };
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

#[derive(Clone, PartialEq, Message)]
pub struct RangeResponse {
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    #[prost(int64, tag = "4")]
    pub count: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub value: Vec<u8>,
    /// 0 for none.
    #[prost(int64, tag = "3")]
    pub lease: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct DeleteRangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub key: Vec<u8>,
}

/// A condition of a transaction. Of the last three fields one is set: the one that `target` names.
#[derive(Clone, PartialEq, Message)]
pub struct Compare {
    #[prost(enumeration = "Is", tag = "1")]
    pub result: i32,
    #[prost(enumeration = "Of", tag = "2")]
    target: i32,
    #[prost(bytes = "vec", tag = "3")]
    pub key: Vec<u8>,
    #[prost(int64, optional, tag = "5")]
    pub create_revision: Option<i64>,
    #[prost(int64, optional, tag = "6")]
    pub mod_revision: Option<i64>,
    #[prost(bytes = "vec", optional, tag = "7")]
    pub value: Option<Vec<u8>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
enum Is {
    Equal = 0,
    Greater = 1,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
enum Of {
    // Never compared here; the number 0 has to be there.
    Version = 0,
    Create = 1,
    Mod = 2,
    Value = 3,
}

impl Compare {
    /// Holds while the key is not there.
    pub fn absent(key: &str) -> Self {
        Self { target: Of::Create.into(), key: key.into(), create_revision: Some(0), ..Self::default() }
    }

    /// Holds while the key is there.
    pub fn present(key: &[u8]) -> Self {
        let (result, target) = (Is::Greater.into(), Of::Create.into());
        Self { result, target, key: key.into(), create_revision: Some(0), ..Self::default() }
    }

    /// Holds while the last write of the key has this revision; 0 is that of a key that is not there.
    pub fn unchanged(key: &str, revision: i64) -> Self {
        Self { target: Of::Mod.into(), key: key.into(), mod_revision: Some(revision), ..Self::default() }
    }

    /// Holds while the key has this value.
    pub fn equal(key: &str, value: Vec<u8>) -> Self {
        Self { target: Of::Value.into(), key: key.into(), value: Some(value), ..Self::default() }
    }
}

/// One write of a transaction.
#[derive(Clone, PartialEq, Message)]
pub struct RequestOp {
    #[prost(message, optional, tag = "2")]
    pub put: Option<PutRequest>,
    #[prost(message, optional, tag = "3")]
    pub delete: Option<DeleteRangeRequest>,
}

impl RequestOp {
    /// Writes a key, without a lease.
    pub fn put(key: &str, value: Vec<u8>) -> Self {
        Self { put: Some(PutRequest { key: key.into(), value, lease: 0 }), delete: None }
    }

    /// Removes a key.
    pub fn delete(key: &str) -> Self {
        Self { put: None, delete: Some(DeleteRangeRequest { key: key.into() }) }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct TxnRequest {
    /// Conditions that all have to hold.
    #[prost(message, repeated, tag = "1")]
    pub when: Vec<Compare>,
    /// Writes that are made then.
    #[prost(message, repeated, tag = "2")]
    pub then: Vec<RequestOp>,
}

#[derive(Clone, PartialEq, Message)]
pub struct TxnResponse {
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct CompactionRequest {
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Answers once the history is off the disk.
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct LeaseGrantRequest {
    /// In seconds.
    #[prost(int64, tag = "1")]
    pub ttl: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LeaseGrantResponse {
    #[prost(int64, tag = "2")]
    pub id: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LeaseRevokeRequest {
    #[prost(int64, tag = "1")]
    pub id: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LockRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub name: Vec<u8>,
    #[prost(int64, tag = "2")]
    pub lease: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct LockResponse {
    #[prost(bytes = "vec", tag = "2")]
    pub key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Member {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    #[prost(string, repeated, tag = "4")]
    pub client_urls: Vec<String>,
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct MemberAddRequest {
    #[prost(string, repeated, tag = "1")]
    pub peer_urls: Vec<String>,
    #[prost(bool, tag = "2")]
    pub is_learner: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct MemberRemoveRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct MemberPromoteRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    pub to: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct MemberListRequest {}

#[derive(Clone, PartialEq, Message)]
pub struct MemberListResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}

#[derive(Clone, PartialEq, Message)]
pub struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
pub struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
}

#[derive(Clone, PartialEq, Message)]
pub struct HashKvRequest {
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct HashKvResponse {
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct AlarmRequest {
    #[prost(enumeration = "AlarmAction", tag = "1")]
    pub action: i32,
    #[prost(uint64, tag = "2")]
    pub member: u64,
    #[prost(enumeration = "Alarm", tag = "3")]
    pub alarm: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum AlarmAction {
    Get = 0,
    Activate = 1,
    Deactivate = 2,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Alarm {
    None = 0,
    NoSpace = 1,
    Corrupt = 2,
}

#[derive(Clone, PartialEq, Message)]
pub struct DefragmentRequest {}

#[derive(Clone, PartialEq, Message)]
pub struct AuthenticateRequest {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub password: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    pub token: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AuthDisableRequest {}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotRequest {}

/// One part of a snapshot.
#[derive(Clone, PartialEq, Message)]
pub struct SnapshotResponse {
    #[prost(bytes = "vec", tag = "3")]
    pub blob: Vec<u8>,
}

/// An answer of which only that it came is of interest.
#[derive(Clone, PartialEq, Message)]
pub struct Done {}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_prefix_ends_where_the_next_one_begins() {
        let ends: [(&[u8], &[u8]); 5] =
            [(b"/quorate/", b"/quorate0"), (b"a", b"b"), (b"a\xff", b"b"), (b"\xff\xff", b"\0"), (b"", b"\0")];
        for (prefix, end) in ends {
            assert_eq!(RangeRequest::below(prefix).range_end, end, "{prefix:?}");
        }
        assert_eq!(RangeRequest::below(b"").key, b"\0");
    }

    /// As etcd's own client in Go writes them.
    #[test]
    fn a_condition_is_written_even_where_it_compares_with_nothing() {
        let absent = [0x10, 1, 0x1a, 1, b'k', 0x28, 0];
        assert_eq!(Compare::absent("k").encode_to_vec(), absent);
        assert_eq!(Compare::unchanged("k", 7).encode_to_vec(), [0x10, 2, 0x1a, 1, b'k', 0x30, 7]);
        assert_eq!(Compare::equal("k", vec![]).encode_to_vec(), [0x10, 3, 0x1a, 1, b'k', 0x3a, 0]);
        assert_eq!(Compare::present(b"k").encode_to_vec(), [0x08, 1, 0x10, 1, 0x1a, 1, b'k', 0x28, 0]);
        assert_eq!(RequestOp::delete("k").encode_to_vec(), [0x1a, 3, 0x0a, 1, b'k']);
    }

    #[test]
    fn what_a_newer_etcd_adds_to_an_answer_is_skipped() {
        let mut newer =
            StatusResponse { version: "3.9.1".into(), is_learner: true, ..Default::default() }.encode_to_vec();
        newer.extend([0x62, 2, b'h', b'i', 0xf8, 0x01, 5]);
        let read = StatusResponse::decode(newer.as_slice()).unwrap();
        assert_eq!((read.version.as_str(), read.is_learner), ("3.9.1", true));
    }
}
