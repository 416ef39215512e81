//! What every request passes before and after its handler.
//!
//! This room asks `auth` for the actor. It knows no handler, and checks no role.

pub(crate) mod access_log;
mod deprecated;
pub(crate) mod guard;
