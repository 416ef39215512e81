//! Which outcome a response has, and what its replays keep.

mod bursts;
mod challenges;
mod first_responses;
mod from_envoy;
mod later_filters;
mod outcomes;
mod redirects;
mod replays;
mod streams;
