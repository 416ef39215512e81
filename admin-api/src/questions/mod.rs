//! The questions that a server asks a service about a key whose outcome is unknown.
//!
//! This room knows what is said and what is stored. It changes no key.

pub(crate) mod history;
