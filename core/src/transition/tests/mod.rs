//! Tests of a record's state transitions: each event in each state, every safeguard, every run that once went
//! wrong, random sequences of events, and an exhaustive model with gateways, servers and a store.

mod doubts;
mod fixture;
mod handover;
mod hints;
mod labels;
mod late_answers;
mod model;
mod older_servers;
mod orders;
mod properties;
mod questions;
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
