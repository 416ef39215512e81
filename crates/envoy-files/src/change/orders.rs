//! `latchkey check --against`: whether a paid order can be paid again after a rule changes. An
//! *order* is the record by which `once_per` allows one payment, whatever idempotency key the
//! client sends.
//!
//! A *naming* (`Previous`) is one set of the settings by which an order is stored. In a list of
//! namings, the first is the rule's current one, and the others come from its `previous`.

use latchkey_core::config::{Config, Previous, Rule, RuleMode};

use super::report::retention;
use super::requests::Move;
use super::{Lint, Report, naming, protections};

/// Compares the orders of two rules. `moved` is a group of requests that had the old rule at index
/// `moved.from`, and now get the new rule at index `to`.
pub(super) fn check(moved: &Move, to: usize, report: &mut Report<'_>) {
    let old = &report.old.config.rules[moved.from];
    let new = &report.new.config.rules[to];
    // `rule.rs` and `sessions.rs` report a rule that no longer enforces.
    if new.mode == RuleMode::Observe {
        return;
    }

    let old_namings = naming::before(&report.old.config, moved);
    let new_namings = naming::all(&report.new.config, new);
    let finds_current_orders = finds(&new_namings, &old_namings[0]);
    if old.mode == RuleMode::Observe {
        // A rule that observes protects no order, so none can reopen. But it records them, and the
        // new rule covers those earlier orders if it finds them.
        if old.once_per.is_none() || !finds_current_orders {
            not_covered(to, &moved.example, report);
        }
        return;
    }

    let keys = format!(
        "the orders of the rule `{}`, such as for {}. They last {}",
        old.name,
        moved.example,
        retention(&[old])
    );
    match (&old.once_per, &new.once_per) {
        (None, None) => {}
        (None, Some(_)) => not_covered(to, &moved.example, report),
        (Some(_), None) => {
            let what = format!(
                "a new key can pay a paid order again. The rule `{}` has no `once_per`",
                new.name
            );
            let once_per = &report.old.written["rules"][moved.from]["once_per"];
            let instead = protections::restore(new, "once_per", once_per);
            report.add_for(&keys, Lint::OrdersUnguarded, &format!("rules[{to}]"), what, &instead);
        }
        (Some(_), Some(_)) => {
            if !finds_current_orders {
                let changed_fields = changes(&old_namings[0], &new_namings[0]);
                reopened(&changed_fields, keys, moved, to, report);
            } else if stays_with_namesake(moved, old, new, &report.new.config) {
                let what = format!(
                    "a new key can pay a paid order again. The earlier orders on this path stay \
                     with the rule `{}`",
                    old.name
                );
                let instead = "give both rules the same `orders`, or give both of them a new name";
                report.add_for(
                    &keys,
                    Lint::OrdersReopened,
                    &format!("rules[{to}].orders"),
                    what,
                    instead,
                );
            } else if loses_any_orders(&old_namings, &new_namings) {
                let what = "orders with an earlier name are no longer found".to_owned();
                let instead = "keep `previous` and `previous_namespace` until their orders expire. \
                               If you change another field, add its old value to each entry of \
                               `previous`";
                let field = format!("rules[{to}].previous");
                report.add_for(&keys, Lint::PreviousRemoved, &field, what, instead);
            }
        }
    }
}

/// Whether orders that were stored under one of the `old` namings are found by none of the `new`.
fn loses_any_orders(old: &[Previous], new: &[Previous]) -> bool {
    old.iter().any(|naming| naming.once_per.is_some() && !finds(new, naming))
}

/// Whether the orders of `old` now belong to another rule than `new`. If `match.when` splits a rule
/// `pay` without `orders` into `pay` and `refund`, the stored orders stay with `pay`.
fn stays_with_namesake(moved: &Move, old: &Rule, new: &Rule, config: &Config) -> bool {
    let Some(request) = method_and_path(&moved.example) else { return false };
    let has_unnamed_orders =
        old.once_per.as_ref().is_some_and(|once_per| once_per.orders.is_none());
    has_unnamed_orders && config.is_foreign_order(new, &request, &old.name)
}

/// Cuts `POST /path` from an example's text for messages, which begins like "`POST host/path`".
fn method_and_path(example: &str) -> Option<String> {
    let quoted = example.split('`').nth(1)?;
    let (method, host_and_path) = quoted.split_once(' ')?;
    let (_, path) = host_and_path.split_once('/')?;
    Some(format!("{method} /{path}"))
}

/// Notes that the new rule `to` does not know the earlier orders of requests such as `example`.
pub(super) fn not_covered(to: usize, example: &str, report: &mut Report<'_>) {
    let Rule { name, mode, once_per, .. } = &report.new.config.rules[to];
    if once_per.is_none() || *mode == RuleMode::Observe {
        return;
    }
    let what = format!(
        "the rule `{name}` does not cover orders that were paid or begun before every gateway has \
         this change, such as for {example}"
    );
    let instead = "upgrade all servers first, and then change all gateways quickly. Keep your \
                   service's own check for earlier orders. A PUT or DELETE needs `match.methods`";
    report.add(Lint::OrdersNotCovered, &format!("rules[{to}].once_per"), what, instead);
}

/// Reports that the changed `fields` hide the stored orders. `keys` describes those orders.
fn reopened(fields: &[&str], keys: String, moved: &Move, to: usize, report: &mut Report<'_>) {
    let unless = match fields {
        ["client"] => ", unless each client keeps its name",
        ["charset"] => ", unless its id is ASCII",
        ["once_per"] => ", unless the new parts have the same values",
        _ => "",
    };

    let what = format!(
        "a new key can pay a paid order again{unless}. You change `{}`",
        fields.join("` and `")
    );
    let field = match fields.first() {
        Some(&"namespace") | None => "namespace".to_owned(),
        Some(field) => format!("rules[{to}].{field}"),
    };
    // The advice is empty here, because `remedies` writes it once all fixes are known.
    let mut finding = report.finding(Lint::OrdersReopened, &field, what, "");
    finding.keys = Some(keys);
    report.remedies.add(finding, report.old, moved, to);
}

/// Whether one of the namings in `new` finds the orders that `old` has named.
pub(super) fn finds(new: &[Previous], old: &Previous) -> bool {
    old.once_per.is_some() && new.iter().any(|candidate| changes(old, candidate).is_empty())
}

/// The fields that give an order another name. The key and the rule's own name are not among them.
fn changes(old: &Previous, new: &Previous) -> Vec<&'static str> {
    let mut fields = naming::owner_changes(old, new);
    let mut parts = old.once_per.iter().flat_map(|order| &order.parts);
    if old.charset != new.charset && parts.any(|part| part.path().is_some()) {
        fields.push("charset");
    }
    match (&old.once_per, &new.once_per) {
        (Some(old), Some(new)) => {
            if old.parts != new.parts {
                fields.push("once_per");
            }
            // A rule that gets a name in `orders` still finds the orders that it stored without
            // one.
            if old.orders.is_some() && old.orders != new.orders {
                fields.push("orders");
            }
        }
        (Some(_), None) | (None, Some(_) | None) => fields.push("once_per"),
    }
    fields
}
