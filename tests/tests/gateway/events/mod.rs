//! Webhooks: their senders, forgeries, and what operators see.

mod deliveries;
mod for_operators;
mod senders;
mod strangers;
