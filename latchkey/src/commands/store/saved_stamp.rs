//! Lets commands notice an old copy of the store before a server has started on it. See [`crate::stamp_file`].

use latchkey_core::data_loss::{Loss, SeenStamp, StoreStamp};

use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::StoreArguments;
use crate::config::resolve_stamp_file;
use crate::output::print_aside;
use crate::stamp_file;

/// The last stamp that this machine's server has saved, if any.
pub(super) struct SavedStamp(Option<SeenStamp>);

impl SavedStamp {
    /// Call this before you read the store, because a running server saves newer stamps.
    pub(super) async fn read(arguments: &StoreArguments) -> Result<Self, Failure> {
        let file = resolve_stamp_file(
            arguments.config.as_deref(),
            &arguments.flags(),
            arguments.variables(),
        )?;
        let Some(file) = file else { return Ok(Self(None)) };
        let saved = stamp_file::read(&file)
            .await
            .inspect_err(|why| print_aside(&format!("latchkey: {why}\n")));
        Ok(Self(saved.unwrap_or_default()))
    }

    /// The loss that the server would record at its start.
    pub(super) fn unrecorded_loss(&self, stamp: &StoreStamp) -> Option<Loss> {
        stamp.unrecorded_loss(&self.0?, None)
    }
}
