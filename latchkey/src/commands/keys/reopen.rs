//! `latchkey keys reopen`.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::Operated;
use latchkey_api::keys::orders::Reopen;

use super::change::{is_done, report, unknown};
use super::{details, find};
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::print_aside;
use crate::text;

/// The arguments of `keys reopen`.
#[derive(Args, Debug)]
pub struct ReopenArguments {
    /// The key that your service got with the failed payment; `keys show` lists it for each try
    #[arg(value_name = "UPSTREAM_KEY")]
    pub upstream_key: String,

    /// The order, by one of its names as in `keys show`, if the upstream key does not find it
    #[arg(long, value_name = "NAME")]
    pub order: Option<String>,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ReopenArguments) -> Result<(), Failure> {
    let ReopenArguments { upstream_key, order, change } = arguments;
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let detail = find::detail(&client, order.as_ref().unwrap_or(upstream_key), None)?.body;
    print_aside(&details::all(&detail));
    let Some(named) =
        detail.tries.iter().find(|it| it.upstream_key.eq_ignore_ascii_case(upstream_key))
    else {
        return Err(Failure::NotDone(format!(
            "{} is not the upstream key of an order's try. Nothing was changed.",
            text::shown(upstream_key)
        )));
    };
    confirm_and_send(&client, change, &detail.summary.identity, &named.upstream_key)
}

/// Reopens the order with this `identity`, or approves that.
pub(super) fn confirm_and_send(
    client: &Client,
    change: &ChangeArguments,
    identity: &str,
    upstream_key: &str,
) -> Result<(), Failure> {
    print_aside(&format!(
        "\nThe try {} will count as declined, so the order can be paid again. First make sure that its \
         payment has failed.\n\n",
        text::shown(upstream_key)
    ));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;
    let (upstream_key, identity) = (upstream_key.to_owned(), Some(identity.to_owned()));
    let request = Reopen { upstream_key, reason, identity };
    let results = [client.post::<Operated>("/orders/reopen", &request).map_err(unknown)?];
    report(&results, change.server.json);
    is_done(KeyAction::Release, &results)
}
