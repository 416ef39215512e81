//! The middleware around all handlers.
//!
//! This module asks `auth` for the actor. It knows no handler, and checks no role.

pub(crate) mod access_log;
pub(crate) mod guard;
