//! Tests of a record's state transitions: each event in each state, every safeguard, every run that once went
//! wrong, and random sequences of events. The exhaustive model is in `crates/core/tests/exhaustive`.

mod doubts;
mod fixture;
mod handover;
mod hints;
mod labels;
mod late_answers;
mod old_records;
mod orders;
mod properties;
mod questions;
mod restores;
mod retention;
mod retries;
mod safeguards;
mod sender;
mod sessions;
mod standing;
mod stored_errors;
mod suspicion;
mod table;
mod traces;
