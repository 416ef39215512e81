//! `latchkey keys delete`: removes a finished key, so that the next request with that key runs as a
//! new one.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;

use super::change::{Overrides, Wanted, change_keys};
use super::filters::Filters;
use super::find::Which;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;

/// The arguments of `keys delete`.
#[derive(Args, Debug)]
pub struct DeleteArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Change nothing unless the key is not done and waits for its retry, as after a release
    #[arg(long)]
    pub if_retryable: bool,

    /// The safety warnings that you override.
    #[command(flatten)]
    pub overrides: Overrides,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &DeleteArguments) -> Result<(), Failure> {
    let DeleteArguments { key, client, if_retryable, overrides, change } = arguments;
    let filters = Filters { client: client.clone(), ..Default::default() };
    let which = Which { keys: vec![key.clone()], filters };

    let force = false;
    let wanted =
        Wanted { if_retryable: *if_retryable, ..Wanted::new(KeyAction::Delete, force, overrides) };
    let preview_end = "";
    change_keys(&which, change, &wanted, preview_end)
}
