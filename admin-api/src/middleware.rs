//! What every request passes before and after its handler.

pub(crate) mod access_log;
pub(crate) mod guard;
