//! Simulates a double click and a retry after a lost response, to see what a recorded request would
//! get a second time. Each trial has its own gateway in memory, so that it does not affect the
//! recording's later requests.
//!
//! The result for a request is a [`Handling`]: what the filter did with it, such as which rule took
//! it and what its client got.

use latchkey_core::http::page::is_navigation;
use latchkey_core::time::SECOND_US;

use crate::gateway::{Gateway, Handling, Rules};
use crate::har::Exchange;

/// How long a customer takes to notice a lost response, and to try again.
const RETRY_AFTER_US: u64 = 3 * SECOND_US;

/// The time between the two clicks of a double click.
const CLICK_GAP_US: u64 = SECOND_US / 10;

/// The service works at least this long on the first click, so that the second one overlaps it.
const WORK_US_MIN: u64 = SECOND_US / 5;

/// A request whose response got lost, and its retry.
pub(super) struct LostResponse {
    pub(super) first: Handling,
    pub(super) retry: Handling,
}

/// Sends the request, and later a retry, and returns how the filter handled each. The first
/// response gets lost on its way from the gateway, with its cookies.
pub(super) fn lost_response(rules: &Rules<'_>, exchange: &Exchange) -> LostResponse {
    let mut gateway = Gateway::new(rules, exchange.began_us);
    let first = gateway.send(exchange);
    gateway.finish();

    gateway.wait(RETRY_AFTER_US);
    let retry = gateway.send(exchange);
    gateway.finish();

    LostResponse { first: gateway.handling(first), retry: gateway.handling(retry) }
}

/// Returns how the filter handles a second click, which comes while the service works on the first.
/// If the click submits a form, the browser cancels the first request.
pub(super) fn double_click(rules: &Rules<'_>, exchange: &Exchange) -> Handling {
    let exchange =
        &Exchange { duration_us: exchange.duration_us.max(WORK_US_MIN), ..exchange.clone() };

    let mut gateway = Gateway::new(rules, exchange.began_us);
    let first = gateway.send(exchange);
    gateway.wait(CLICK_GAP_US);
    if is_navigation(|name| exchange.request.header(name).map(str::as_bytes)) {
        gateway.hang_up(first);
    }

    let second = gateway.send(exchange);
    gateway.finish();
    gateway.handling(second)
}
