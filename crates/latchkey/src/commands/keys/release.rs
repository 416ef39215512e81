//! `latchkey keys release`: unblocks a key whose request did not take effect, so that the client's
//! next retry runs.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;

use super::change::{Overrides, Wanted, change_keys};
use super::dry_run::dry_run;
use super::filters::StatusFilter;
use super::find::Which;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;

/// The arguments of `keys release`.
#[derive(Args, Debug)]
pub struct ReleaseArguments {
    /// The keys to change.
    #[command(flatten)]
    pub which: Which,

    /// The filter for the status of the last attempt.
    #[command(flatten)]
    pub status: StatusFilter,

    /// Show the keys and their groups, and change nothing
    #[arg(long)]
    pub dry_run: bool,

    /// Change nothing unless the keys are those for which --dry-run has printed this digest
    #[arg(long, value_name = "DIGEST", conflicts_with = "dry_run")]
    pub previewed: Option<String>,

    /// Release even if a request is running: the service may process both
    #[arg(long)]
    pub force: bool,

    /// The safety warnings that you override.
    #[command(flatten)]
    pub overrides: Overrides,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ReleaseArguments) -> Result<(), Failure> {
    let filters = arguments.which.filters.with_status(&arguments.status);
    let which = Which { filters, ..arguments.which.clone() };
    let wanted = Wanted {
        previewed: arguments.previewed.clone(),
        ..Wanted::new(KeyAction::Release, arguments.force, &arguments.overrides)
    };

    if arguments.dry_run {
        return dry_run(&which, &arguments.change, &wanted);
    }
    change_keys(&which, &arguments.change, &wanted, "")
}
