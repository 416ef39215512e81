//! The tasks for local files: the settings that operators replace while the server runs, and the
//! store's last stamp.

pub(super) mod certificates;
pub(super) mod save_stamp;
pub(super) mod token_file;
mod watched;

pub(crate) use watched::reload;
