//! Whether a stored order belongs to another rule's set of orders.
//!
//! Under `once_per`, each order is paid once. A rule's setting `orders` names its *set*, such as
//! `payments` or `refunds`, and rules with the same name share their orders. An order of another
//! set is *foreign*, and must not block the rule's request.

use super::{Config, REQUEST_BYTES_MAX, Rule, Target};

/// A set of orders. All rules with `once_per` but without `orders` share the set without a name.
#[derive(Clone, Copy, PartialEq, Eq)]
struct OrderSet<'a> {
    name: Option<&'a str>,
}

impl Config {
    /// Whether a stored order, which `rule` has found under the name that earlier settings gave
    /// it in the store, belongs to another set of orders.
    ///
    /// The order's `request` and `rule_name` are as in its [`Subject`](crate::record::Subject).
    ///
    /// Say that a configuration had one rule for payments, and now also has one for refunds. Both
    /// also look up the orders that were stored without an `orders` name. Such an order is foreign
    /// only if no rule with the same `orders` could have stored it. If that is unclear, the order
    /// belongs to both rules: that may block a refund, but pays nothing twice.
    #[must_use]
    pub fn is_foreign_order(&self, rule: &Rule, request: &str, rule_name: &str) -> bool {
        let target = stored_target(request);
        let reached = self.rules_reached_by(target.as_ref(), rule_name);
        // The sets of all rules that could have stored the order.
        let mut possible_sets: Vec<_> = reached.into_iter().filter_map(order_set).collect();

        // The rule named in the order's record may also have stored the order: an Envoy route can
        // select a rule by name, and that rule then needs no path, and need not be the first match.
        // If no rule has the order's path, the name is the only evidence.
        if let Some((_, named)) = self.rule_named(rule_name.as_bytes())
            && (possible_sets.is_empty()
                || named.matches.paths.is_empty()
                || has_endpoint(named, target.as_ref()))
        {
            possible_sets.extend(order_set(named));
        }

        // No current rule explains the order, so it is unclear whose it is.
        if possible_sets.is_empty() {
            return false;
        }
        possible_sets.into_iter().all(|set| Some(set) != order_set(rule))
    }

    /// The rules that may have guarded a request to `target`, whose record names `rule_name`.
    fn rules_reached_by(&self, target: Option<&Target<'_>>, rule_name: &str) -> Vec<&Rule> {
        // An order's record has the request's path but not its host. So any rule that matches the
        // path may have stored the order, up to the first rule that takes all these requests: it
        // has all hosts, and passes none on to later rules.
        let mut reached = Vec::new();
        for rule in self.rules.iter().filter(|rule| has_endpoint(rule, target)) {
            reached.push(rule);
            if rule.matches.hosts.is_empty() && !rule.may_pass_on() {
                break;
            }
        }

        // All reached rules have the order's endpoint. Those that also have the same hosts are told
        // apart by the request itself, as with `match.when`. Of them, the named one has stored it.
        let named =
            reached.iter().copied().find(|rule| rule.name == rule_name && rule.once_per.is_some());
        if let Some(named) = named {
            reached
                .retain(|rule| rule.name == rule_name || rule.matches.hosts != named.matches.hosts);
        }

        reached
    }
}

/// The method and path of a stored `request`, such as `POST /payments`. `None` if they are unknown.
fn stored_target(request: &str) -> Option<Target<'_>> {
    // A stored path near the length limit may have been truncated at a character boundary.
    let is_whole = request.len() + char::MAX.len_utf8() <= REQUEST_BYTES_MAX;
    if !is_whole {
        return None;
    }

    let (method, path) = request.split_once(' ')?;
    let unknown_host = b"";
    Some(Target::new(vec![method.as_bytes()], unknown_host, path.as_bytes()))
}

/// Whether `rule` has the method and the path of `target`. False if the target is unknown.
fn has_endpoint(rule: &Rule, target: Option<&Target<'_>>) -> bool {
    target.is_some_and(|target| rule.matches.has_endpoint(target))
}

/// `None` if the rule has no `once_per`.
fn order_set(rule: &Rule) -> Option<OrderSet<'_>> {
    let once_per = rule.once_per.as_ref()?;
    Some(OrderSet { name: once_per.orders.as_deref() })
}
