//! The tasks for settings in files that operators replace while the server runs.

pub(super) mod certificates;
pub(super) mod token_file;
mod watched;

pub(crate) use watched::reload;
