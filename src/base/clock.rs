//! The wall clock, for drivers and commands. Decisions take the time as an argument.

#[expect(clippy::disallowed_methods, reason = "tests/source/purity keeps decisions from calling this")]
pub fn now() -> jiff::Timestamp {
    jiff::Timestamp::now()
}
