//! `latchkey keys approve`: a second operator confirms and applies the change that another has
//! proposed for a key.
//!
//! A *doubt* is a safety warning against the change, such as that the request may still be running.
//! The operator can override it with `--despite`.

use clap::Args;
use latchkey_api::keys::operations::{Proposal, Selected};

use super::change::{Overrides, Wanted, ensure_done, plan, report, unknown_if_unreachable};
use super::{details, find, reopen};
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::print_aside;

/// The arguments of `keys approve`.
#[derive(Args, Debug)]
pub struct ApproveArguments {
    /// The key, by one of its names as in `keys show`
    #[arg(value_name = "KEY")]
    pub key: String,

    /// Only a key of this client; '' for anonymous clients
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Only this proposal, by its id in `keys show`. Required with --yes, because its author can replace it
    #[arg(long, value_name = "ID", required_if_eq("yes", "true"))]
    pub proposal: Option<String>,

    /// The safety warnings that you override.
    #[command(flatten)]
    pub overrides: Overrides,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(
    ApproveArguments { key, client: of_client, proposal: id, overrides, change }: &ApproveArguments,
) -> Result<(), Failure> {
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let identity = find::identity_of(&client, key, of_client.as_deref())?;
    // The identity names exactly one key, so it needs no filter by client.
    let any_client = None;
    let detail = find::detail(&client, &identity, any_client)?.body;

    let Some(proposal) = &detail.proposal else {
        let why = "No change of this key waits for approval. A proposal ends after three days, \
                   with its author's token, or when the key changes.";
        return Err(Failure::NotDone(why.to_owned()));
    };
    if id.as_ref().is_some_and(|id| *id != proposal.id) {
        let why = "A different proposal waits now. Nothing was changed. Read it with \
                   `latchkey keys show`.";
        return Err(Failure::NotDone(why.to_owned()));
    }

    // Only a proposal to reopen an order names an upstream key: that of the failed payment.
    if let Some(upstream_key) = &proposal.upstream_key {
        print_aside(&details::with_latest_tries(&detail));
        return reopen::confirm_and_send(&client, change, &detail, upstream_key);
    }

    let action = proposal.key_action();
    // To approve is to send the same change again. `seen` is the state of the key that the author
    // saw, and the server refuses the change if the key is no longer in it.
    let Proposal { seen, force, status, response, .. } = proposal.clone();
    let wanted = Wanted { status, response, ..Wanted::new(action, force, overrides) };

    let shown = std::slice::from_ref(&detail.summary);
    print_aside(&details::with_latest_tries(&detail));
    wanted.refuse_early(&client, shown, change)?;
    print_aside(&plan(shown, action, force));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    let keys = vec![Selected { seen, ..Selected::of(&detail.summary) }];
    let results = wanted.send(&client, keys, reason).map_err(unknown_if_unreachable)?.results;
    report(&results, change.server.json);
    ensure_done(action, &results)
}
