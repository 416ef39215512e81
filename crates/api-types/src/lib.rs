//! The types of the admin API's requests and responses.
//!
//! The server, the command line and the dashboard share them. Times come from the store's clock, in
//! µs since the Unix epoch. Fences and revisions stay below 2^53, so that JavaScript reads them
//! exactly.

#![forbid(unsafe_code)]

pub mod access;
pub mod audit;
pub mod budgets;
pub mod client_reports;
pub mod csv;
pub mod data_loss;
pub mod duplicates;
pub mod gateways;
pub mod keys;
pub mod live_updates;
pub mod observations;
mod open;
pub mod outages;
pub mod overview;
pub mod problem;
pub mod questions;
pub mod refused_events;
pub mod selections;
pub mod settlements;
pub mod statistics;
pub mod text;

pub use statistics::results;

pub use latchkey_basics::{success, time};
pub use latchkey_statistics::latency;
pub use open::Open;

/// The path of the API, below the base path.
pub const PREFIX: &str = "/api/v1";

/// The header of a request that does not keep its session open, because the user does nothing.
pub const IDLE_HEADER: &str = "latchkey-idle";

/// A value that has a name in queries and responses.
pub trait Named: Into<&'static str> + strum::IntoEnumIterator {
    /// Its name.
    fn name(self) -> &'static str {
        self.into()
    }

    /// All values.
    fn all() -> impl Iterator<Item = Self> {
        Self::iter()
    }
}

impl<T: Into<&'static str> + strum::IntoEnumIterator> Named for T {}
