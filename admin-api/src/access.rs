//! The handlers that sign in and out, and that list and end tokens and sessions.

pub(super) mod manage;
pub(crate) mod session;
#[cfg(feature = "sso")]
pub(crate) mod sso;
