//! Decisions of the product explored exhaustively: every order of polls, requests, crashes and losses within the bounds
//! that a test names. The functions that ship are driven; nothing is written again for the checker.
//!
//! `make test` explores within small bounds. `make prove` sets `QUORATE_PROVE` and explores within those of
//! spec/proof.md.

#![allow(clippy::unwrap_used)]

mod proof {
    mod deeds;
    mod genesis;
    mod history;
}
