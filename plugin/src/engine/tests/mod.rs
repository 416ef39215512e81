//! Unit tests of the engine. Each test supplies the server's replies and the upstream's responses.

mod admission;
mod attached;
mod attempts;
mod batches;
mod claims;
mod deliveries;
mod endings;
mod fixture;
mod forwarding;
mod lanes;
mod leases;
mod lifecycle;
mod listening;
mod not_claimed;
mod properties;
mod questions;
mod repeats;
mod replies;
mod reports;
mod waiting;
