//! `latchkey check`: checks rules with `once_per`, which allows one payment for each order. Reports
//! if callers can block each other's orders by guessing their numbers, and how long orders are
//! stored by default.

use latchkey_core::config::Rule;
use latchkey_core::time::DAY_S;
use serde_json::Value;

use super::logins::OWN_LOGINS;
use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// `written` is the rule without its defaults.
pub(super) fn check(
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    if rule.once_per.is_none() {
        return;
    }

    let name = &rule.name;
    if rule.client.may_be_shared() {
        let mut what = format!(
            "callers of the rule `{name}` share one client name, so whoever guesses an order's \
             number can block that order"
        );
        let mut instead =
            "random order numbers that your service makes, or a client name for each shopper"
                .to_owned();
        if !rule.compares_credential() {
            what += ". If your service's login is a cookie, another caller who repeats the request \
                     gets the stored response";
            instead += &format!(". {OWN_LOGINS}");
        }
        found.add(Lint::OrderNumbersGuessable, place(".once_per"), what, instead);
    }

    // Whoever writes `ttl_s` has thought about it.
    if written["ttl_s"].is_null() {
        let days = rule.terms.ttl.as_secs() / DAY_S;
        let what = format!("the rule `{name}` keeps each order and its responses for {days} days");
        let instead = "no change if your store has room. Otherwise a lower `ttl_s`, after which an \
                       order can be paid again";
        found.add(Lint::OrdersNeedStorage, place(".once_per"), what, instead);
    }
}
