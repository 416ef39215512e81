//! The questions that a server asks a service about a key whose outcome is unknown.
//!
//! This room knows what is said and what is stored. `keys::questions` asks, and changes the keys.

pub(crate) mod addresses;
pub(crate) mod answer;
pub(crate) mod counts;
pub(crate) mod history;
pub(crate) mod question;
