//! `latchkey keys reopen`.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::Operated;
use latchkey_api::keys::{KeyDetail, orders};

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
    /// The key that your service got with the failed payment; `keys show` lists it for each try. For a payment in
    /// observe mode, the order is enough
    #[arg(value_name = "UPSTREAM_KEY")]
    pub upstream_key: String,

    /// The order, by one of its names as in `keys show`, if the upstream key does not find it
    #[arg(long, value_name = "NAME")]
    pub order: Option<String>,

    /// The order's client, if several clients have this order
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Why, and where.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ReopenArguments) -> Result<(), Failure> {
    let ReopenArguments { upstream_key, order, client: of_client, change } = arguments;
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let detail =
        find::detail(&client, order.as_ref().unwrap_or(upstream_key), of_client.as_deref())?.body;
    print_aside(&details::all(&detail));
    let observed = order.is_none().then(|| observed_try(&detail, upstream_key)).flatten();
    confirm_and_send(&client, change, &detail, observed.unwrap_or(upstream_key))
}

/// The upstream key of the only try that stops the order with this `name`, if that try was observed.
/// After a reopening there is none, because the operator may be late, and mean the try that is reopened already.
fn observed_try<'d>(detail: &'d KeyDetail, name: &str) -> Option<&'d str> {
    let (label, identity) = (&detail.summary.label, &detail.summary.identity);
    let names_order = name == label || name == identity || name.ends_with(&format!(":{label}"));
    let mut stopping = detail
        .tries
        .iter()
        .filter(|tried| !matches!(&*tried.standing, "declined" | "waits_for_retry"));
    let only = stopping.next().filter(|tried| tried.is_observed && stopping.next().is_none())?;
    let was_reopened = detail.tries.iter().any(|tried| tried.is_reopened);
    (names_order && !was_reopened && orders::with_upstream_key(&detail.tries, name).is_none())
        .then_some(&only.upstream_key)
}

/// Reopens the order, or approves that. The call speaks for all attempts that `detail` shows.
pub(super) fn confirm_and_send(
    client: &Client,
    change: &ChangeArguments,
    detail: &KeyDetail,
    upstream_key: &str,
) -> Result<(), Failure> {
    let Some(named) = orders::with_upstream_key(&detail.tries, upstream_key) else {
        return Err(Failure::NotDone(format!(
            "{} is not the upstream key of an order's try. Nothing was changed. Name the try that has failed by its upstream key.",
            text::shown(upstream_key)
        )));
    };
    print_aside(&format!(
        "\nThe try {} will count as declined, so the order can be paid again. First make sure that its \
         payment has failed.\n\n",
        text::shown(upstream_key)
    ));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;
    let request = named.reopening(&detail.summary.identity, reason);
    let results = [client.post::<Operated>("/orders/reopen", &request).map_err(unknown)?];
    report(&results, change.server.json);
    is_done(KeyAction::Release, &results)
}
