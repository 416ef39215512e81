//! Checks `once_per`, and rejects each setting that could pay an order twice or block it.
//!
//! `once_per` says where a request has its order's id, such as `body:order.id`. Each order then
//! succeeds only once, whatever keys its client sends.

use super::Field;
use super::key::{form, part};
use crate::bounds::PREVIOUS_MAX;
use crate::config::{ClientName, MissingClient, OnStateFailure, OncePer, Part, Rule, raw};
use crate::fingerprint::BodyMode;

/// Validates the `once_per` and `orders` of `parent`, which is a rule or an entry of `previous`.
pub(super) fn once_per(
    parent: &Field<'_>,
    parts: Option<raw::Parts>,
    orders: Option<String>,
) -> Option<OncePer> {
    let field = parent.at("once_per");
    let parts = match parts? {
        raw::Parts::One(text) => vec![part(&field, &text)],
        raw::Parts::List(texts) => form(&field, texts),
    };

    if parts.contains(&Part::Body) {
        field.error(
            "has the whole `body`, so another card would be another order. Name a field, such as \
             `body:order.id`",
        );
    }
    if let Some(name) = &orders {
        parent.at("orders").name(name);
    }

    Some(OncePer { parts, orders })
}

/// Rejects the settings of a rule with `once_per` that could pay an order twice or block it.
pub(in crate::config::validate) fn check_other_settings(field: &Field<'_>, rule: &Rule) {
    let Some(once_per) = &rule.once_per else { return };

    if rule.is_for_events() {
        field.at("once_per").error(
            "does not work for events, which anyone can forge. Their ids are their keys already",
        );
        return;
    }

    if rule.on_state_failure == OnStateFailure::Pass {
        field
            .at("on_state_failure")
            .error("`pass` could pay an order twice, which once_per forbids. Use `reject`");
    }
    if rule.client.missing == MissingClient::Bypass {
        field
            .at("client.missing")
            .error("`bypass` could pay an order twice, which once_per forbids. Use `reject`");
    }

    if rule.recipes().iter().any(|recipe| recipe.body == BodyMode::Ignore) {
        field.at("fingerprint.body").error(
            "`ignore` does not work with once_per: another card or amount would get the first \
             one's receipt. Compare the body",
        );
    }
    // Without a `label`, the order's id is the label.
    if rule.terms.label_repeats && rule.label.is_empty() {
        field.at("label_repeats").error(
            "says that an order has several payments, and once_per allows one. Remove it, and add \
             the instalment's number to once_per",
        );
    }

    let is_key =
        |part: &Part| matches!(part, Part::Header(name) if rule.key.headers.contains(name));
    if once_per.parts.iter().any(is_key) {
        field.at("once_per").error(
            "has the key's header, so a new key would be a new order. Name your order's number, \
             such as `body:order.id`",
        );
    }

    let shares_client = matches!(rule.client.name, ClientName::Fixed(_))
        || rule.client.missing == MissingClient::Anonymous;
    // Strangers are callers without authentication. Unless the rule says otherwise, assume them
    // where callers share a client's name.
    if rule.open_to_strangers.unwrap_or(shares_client) {
        field.at("open_to_strangers").error(
            "must be `false` with once_per. Where callers share a client's name, whoever guesses \
             an order's number can block that order. Name each client, or make the numbers \
             unguessable and set this to `false`",
        );
    }

    // Allow only half as many earlier settings in `previous`, because each takes two lookups of an
    // order: with and without the name of the rule's set of orders (`orders`).
    if once_per.orders.is_some() {
        field.at("previous").at_most(rule.previous.len(), PREVIOUS_MAX / 2);
    }
}

/// If several rules have `once_per`, each must name its set of orders in `orders`. No default is
/// safe: in a shared set, a payment would block its refund. With separate sets, a card rule and a
/// wallet rule could both pay one order.
pub(in crate::config::validate) fn check_sharing(list: &Field<'_>, rules: &[Rule]) {
    if rules.iter().filter(|rule| rule.once_per.is_some()).count() < 2 {
        return;
    }

    for (index, rule) in rules.iter().enumerate() {
        let Some(once_per) = &rule.once_per else { continue };
        let field = list.item(index);
        if once_per.orders.is_none() {
            field.at("orders").error(
                "is missing, and several rules have once_per. Give rules that pay the same orders \
                 one name, such as \"payments\" for card and wallet, and the others another, such \
                 as \"refunds\"",
            );
            continue;
        }

        let earlier_rules = || rules.iter().take(index);
        if let Some(other) = earlier_rules().find(|other| looks_up_differently(rule, other)) {
            field.at("orders").error(format!(
                "is also the name in the rule `{}`, but the two rules would never find each \
                 other's orders. Give them the same number of parts in once_per, and the same \
                 client.realm",
                other.name
            ));
        }
        if let Some(other) = earlier_rules().find(|other| expires_differently(rule, other)) {
            field.at("ttl_s").error(format!(
                "differs from that of the rule `{}`, which has the same orders. One rule could pay \
                 an order again that the other has let expire. Give both the same ttl_s",
                other.name
            ));
        }
    }
}

/// Whether two rules share their orders, but would store the same order under different names.
fn looks_up_differently(rule: &Rule, other: &Rule) -> bool {
    let (Some(ours), Some(theirs)) = (&rule.once_per, &other.once_per) else { return false };
    ours.orders == theirs.orders
        && (ours.parts.len() != theirs.parts.len() || rule.client.realm != other.client.realm)
}

/// Whether two rules share their orders, but keep them for different times.
fn expires_differently(rule: &Rule, other: &Rule) -> bool {
    let (Some(ours), Some(theirs)) = (&rule.once_per, &other.once_per) else { return false };
    ours.orders == theirs.orders && rule.terms.ttl != other.terms.ttl
}
