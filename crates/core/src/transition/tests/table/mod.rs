//! Every cell of the table of transitions: each event in each state.

mod claims;
mod operators;
mod reports;
