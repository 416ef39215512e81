//! `latchkey keys withdraw` and `keys decline`: cancel a proposed change of a key that waits for a
//! second operator's approval. Its author withdraws it, and another operator declines it.

use clap::Args;
use latchkey_api::keys::operations::{EndProposal, Proposal};
use serde_json::json;

use super::{details, find};
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::{print, print_aside, print_json};

/// The arguments of `keys decline` and `keys withdraw`.
#[derive(Args, Debug)]
pub struct EndProposalArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only this proposal, by its id in `keys show`
    #[arg(long, value_name = "ID")]
    pub proposal: Option<String>,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn withdraw(arguments: &EndProposalArguments) -> Result<(), Failure> {
    end(arguments, "withdraw", "Withdrawn")
}

pub(super) fn decline(arguments: &EndProposalArguments) -> Result<(), Failure> {
    end(arguments, "decline", "Declined")
}

/// `verb` is the last part of the API's path, and `done` is what the command prints afterwards.
fn end(arguments: &EndProposalArguments, verb: &str, done: &str) -> Result<(), Failure> {
    let EndProposalArguments { key, client, proposal: wanted_id, change } = arguments;
    terminal::check(change)?;
    let api = Client::new(&change.server)?;
    let identity = find::identity_of(&api, key, client.as_deref())?;
    let detail = find::detail(&api, &identity, None)?.body;

    let Some(waiting) = &detail.proposal else {
        let why = "No change of this key waits for approval. It may have been approved: check \
                   `latchkey keys show`.";
        return Err(Failure::NotDone(why.to_owned()));
    };
    let id = waiting.id.clone();
    if wanted_id.as_ref().is_some_and(|wanted_id| *wanted_id != id) {
        let why = "A different proposal waits now. Nothing was changed. Read it with \
                   `latchkey keys show`.";
        return Err(Failure::NotDone(why.to_owned()));
    }

    print_aside(&format!(
        "{}\nYou {verb} this proposal. The key stays as it is.\n",
        details::with_latest_tries(&detail)
    ));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    let path = format!("/keys/{identity}/proposal/{verb}");
    let ended: Proposal = api.post(&path, &EndProposal { proposal: id, reason })?;
    if change.server.json {
        print_json(&json!(ended).to_string());
    } else {
        print(&format!("{done}. The key was not changed.\n"));
    }
    Ok(())
}
