//! `latchkey keys release`: unblocks a key whose request did not take effect, so that the client's
//! next retry runs.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;

use super::change::{Overrides, Wanted, change_keys};
use super::find::Which;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;

/// The arguments of `keys release`.
#[derive(Args, Debug)]
pub struct ReleaseArguments {
    /// The keys to change.
    #[command(flatten)]
    pub which: Which,

    /// Release even if a request is running: the service may process both
    #[arg(long)]
    pub force: bool,

    /// Which doubts do not count.
    #[command(flatten)]
    pub overrides: Overrides,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ReleaseArguments) -> Result<(), Failure> {
    let ReleaseArguments { which, force, overrides, change } = arguments;
    change_keys(which, change, &Wanted::new(KeyAction::Release, *force, overrides), "")
}
