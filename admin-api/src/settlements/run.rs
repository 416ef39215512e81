//! Keeps confirmed settlements in the store, and carries them out.

pub(crate) mod actor;
pub(crate) mod columns;
pub(crate) mod download;
pub(crate) mod parts;
pub(crate) mod progress;
pub(crate) mod room;
pub(crate) mod worker;
