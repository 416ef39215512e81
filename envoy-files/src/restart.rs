//! The words with which each remedy asks for a restart of Envoy.
//!
//! Envoy exits without waiting. That cuts off running payments, and loses the last observations.

/// [`RESTART`] for `concat!`, which takes no constants.
#[macro_export]
macro_rules! drain_and_restart {
    () => {
        "drain and restart Envoy (docs/upgrading.md#the-drain)"
    };
}

/// The last step of each remedy that Envoy only applies when it starts.
pub const RESTART: &str = drain_and_restart!();
