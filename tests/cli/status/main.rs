//! The status document in every form it is shown in, case by case.
//!
//! A case is a folder of `cases/`: `status.json` is the document as reconcile writes it, the other files are what is
//! made of it. `UPDATE=1 cargo test --test status` rewrites those; the difference is then read in review. The documents
//! of `lab-*` are recorded from hosts: `UPDATE=1 cargo test --test lab -- the_recorded_cases status_names_a_full_disk`.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod browser;
mod cases;
mod codes;
mod forms;
mod monitoring;
mod verb;
