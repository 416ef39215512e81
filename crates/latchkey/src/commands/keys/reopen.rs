//! `latchkey keys reopen`: lets an order be paid again whose payment failed after its response, as
//! with 3-D Secure. Under `once_per`, an order succeeds only once. This marks one *try* (a payment
//! with its retries) as declined.

use clap::Args;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::doubts::DoubtKind;
use latchkey_api::keys::list::{FindKeys, FoundKeys};
use latchkey_api::keys::operations::{Operated, Selected};
use latchkey_api::keys::orders::OrderTry;
use latchkey_api::keys::{IDENTITY_DIGITS_MIN, KeyDetail, orders};

use super::change::{ensure_done, report, unknown_if_unreachable};
use super::{details, find};
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::arguments::named;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::Client;
use crate::commands::shared::terminal;
use crate::output::print_aside;
use crate::text;

/// The arguments of `keys reopen`.
#[derive(Args, Debug)]
pub struct ReopenArguments {
    /// The failed payment, by its upstream key, the client's key or its request id. The order's number is enough if
    /// it can mean only one try
    #[arg(value_name = "TRY")]
    pub name: String,

    /// The order, by one of its names as in `keys show`, if the name of the try does not find it
    #[arg(long, value_name = "NAME")]
    pub order: Option<String>,

    /// The order's client, if several clients have this order
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// Reopen a try that has succeeded, although TRY is not its upstream key: `order_paid`
    #[arg(long, value_name = "DOUBT", value_delimiter = ',', value_parser = named::<DoubtKind>())]
    pub despite: Vec<DoubtKind>,
    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ReopenArguments) -> Result<(), Failure> {
    let ReopenArguments { name, order, client: of_client, despite, change } = arguments;
    terminal::check(change)?;
    let client = Client::new(&change.server)?;
    let name = terminal::name_or_input(name)?;
    terminal::check_no_key_is_left([&arguments.name])?;

    let detail = find::detail(&client, order.as_ref().unwrap_or(&name), of_client.as_deref())?.body;
    print_aside(&details::with_latest_tries(&detail));
    let Some(upstream_key) = upstream_key_of_try(&client, &detail, &name)? else {
        return Err(Failure::NotDone(format!(
            "{} does not name exactly one try of an order. Nothing was changed. Name the try that \
             has failed by its upstream key.",
            text::shown(&arguments.name)
        )));
    };

    // A mistyped order number or client's key can be that of another order, so it is not enough to
    // reopen a try that has paid. Nobody hits an upstream key by mistake.
    let is_named_by_upstream_key =
        upstream_key.eq_ignore_ascii_case(&name) && name != detail.summary.label;
    let has_paid = orders::with_upstream_key(&detail.tries, &upstream_key)
        .is_some_and(|tried| tried.standing == "succeeded" && !tried.is_pending);
    if has_paid && !is_named_by_upstream_key && !despite.contains(&DoubtKind::OrderPaid) {
        return Err(Failure::NotDone(
            "This try has succeeded, so the order could be paid twice. Nothing was changed. If its \
             payment has failed after all, name the try by its upstream key, or add --despite \
             order_paid."
                .to_owned(),
        ));
    }

    confirm_and_send(&client, change, &detail, &upstream_key)
}

/// The upstream key of the one try that `name` means in the order with this `detail`.
fn upstream_key_of_try(
    client: &Client,
    detail: &KeyDetail,
    name: &str,
) -> Result<Option<String>, Failure> {
    if detail.tries.is_empty() {
        return Ok(None);
    }
    if let Some(named) = orders::with_upstream_key(&detail.tries, name) {
        return Ok(Some(named.upstream_key.clone()));
    }

    let order = &detail.summary;
    let is_identity = name.len() >= IDENTITY_DIGITS_MIN && order.identity.starts_with(name);
    // A client's key may equal the order's number. The operator can then mean any try.
    if is_identity || name == order.label || name.ends_with(&format!(":{}", order.label)) {
        return Ok(try_meant_by_order(&detail.tries).map(|tried| tried.upstream_key.clone()));
    }

    // Only the server can tell which try had a client's key or a request id.
    let query =
        FindKeys { text: name.to_owned(), client: Some(order.client.clone()), namespace: None };
    let found = client.post::<FoundKeys>("/keys/find", &query)?;
    let named = found.keys.iter().find(|key| {
        let is_named = key.key == name || key.request_id.eq_ignore_ascii_case(name);
        is_named && key.identity == order.identity
    });
    Ok(named.map(|key| key.upstream_key.clone()))
}

/// The one try that an operator can mean who names only its order.
///
/// Card A has failed, and card B has paid. An operator who hears of the failure late must not reopen B. So among
/// several tries, only a pending one counts, and none once a try was reopened.
fn try_meant_by_order(tries: &[OrderTry]) -> Option<&OrderTry> {
    if let [only] = tries {
        return Some(only);
    }

    // These tries keep the order from being paid again.
    let mut blocking =
        tries.iter().filter(|tried| !matches!(&*tried.standing, "declined" | "waits_for_retry"));
    // Exactly one of them must exist.
    let (Some(only), None) = (blocking.next(), blocking.next()) else { return None };

    let was_reopened = tries.iter().any(|tried| tried.is_reopened);
    (only.is_pending && !was_reopened).then_some(only)
}

/// Reopens the order, or approves a proposal to do so. The request declares all attempts of the try
/// as failed that `detail` shows.
pub(super) fn confirm_and_send(
    client: &Client,
    change: &ChangeArguments,
    detail: &KeyDetail,
    upstream_key: &str,
) -> Result<(), Failure> {
    let Some(named) = orders::with_upstream_key(&detail.tries, upstream_key) else {
        return Err(Failure::NotDone(format!(
            "{} is not the upstream key of an order's try. Nothing was changed. Name the try that \
             has failed by its upstream key.",
            text::shown(upstream_key)
        )));
    };

    print_aside(&format!(
        "\nThe try {} will count as declined, so the order can be paid again. First make sure that \
         its payment has failed.\n\n",
        text::shown(upstream_key)
    ));
    let reason = terminal::reason(change)?;
    terminal::confirm(change)?;

    let request = named.reopening(Selected::of(&detail.summary), reason);
    let results =
        [client.post::<Operated>("/orders/reopen", &request).map_err(unknown_if_unreachable)?];
    report(&results, change.server.json);
    ensure_done(KeyAction::Release, &results)
}
