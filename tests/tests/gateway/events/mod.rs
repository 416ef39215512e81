//! Webhooks: their senders, forgeries, and what operators see.

mod for_operators;
mod senders;
mod strangers;
