//! The questions that a server asks a service about a key whose outcome is unknown.
//!
//! This module has the protocol and the stored history. `keys::questions` asks, and changes the
//! keys.

pub(crate) mod addresses;
pub(crate) mod answer;
pub(crate) mod counts;
pub(crate) mod history;
pub(crate) mod lookup;
pub(crate) mod question;
