//! The driver between the core and a store: its replies to filters and operators.
//!
//! These tests use the in-memory store, with a manual clock and with yields that let other servers win races. The suite
//! `stores` shows that the other stores behave alike.

mod batches;
mod budgets;
mod claims;
mod clock_jumps;
mod concurrency;
mod entries;
mod expiries;
mod formats;
mod histories;
mod index;
mod labels;
mod listing;
mod losses;
mod names;
mod operators;
mod settling;
mod strangers;
mod support;
mod time;
mod unreadable;
mod waiting;
