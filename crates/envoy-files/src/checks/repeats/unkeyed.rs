//! Judges Envoy's retries of requests without a key. `envoy-config` says whether they are safe,
//! and `latchkey check` reports a rule that keeps unsafe ones.
//!
//! Enforcing a rule turns Envoy's retries off, also for requests that pass without a key, unless
//! the rule has `"unkeyed_retries": "keep"`.

use latchkey_core::config::{Rule, UnkeyedRetries};
use serde_json::Value;

use super::{UNSENT, added_retry_condition, conditions, repeats_sent_requests};
use crate::checks::{Case, Findings, Lint};
use crate::node::Node;
use crate::read::{Gateway, Route, http_options};
use crate::rules::passes_without_key;

/// What Envoy repeats on some routes.
pub(crate) enum Retries<'a> {
    Nothing,
    /// Only requests that the service has not got.
    Unsent,
    /// This setting can repeat a request that the service has got.
    Sent(Node<'a>),
    /// The routes repeat only unsent requests, but a cluster that we cannot see may replace their
    /// policy.
    Unknown,
    /// We cannot see the routes.
    UnknownRoutes,
}

impl<'a> Retries<'a> {
    fn of(gateway: &Gateway<'a>, routes: &[Route<'a>]) -> Self {
        let mut policies = Vec::new();
        let mut knows_clusters = true;
        for route in routes.iter().filter(|route| route.forwards()) {
            if let Some(setting) = other_cause_of_retries(route) {
                return Self::Sent(setting);
            }
            policies.extend(route.inherited("retry_policy"));
            knows_clusters &= !route.clusters().is_empty();
            for name in route.clusters() {
                let cluster = gateway.cluster(name);
                knows_clusters &= cluster.is_some();
                policies
                    .extend(cluster.and_then(|cluster| http_options(cluster)?.get("retry_policy")));
            }
        }

        policies.retain(|policy| !conditions(policy).is_empty());
        match policies.iter().find(|policy| repeats_sent_requests(policy)) {
            Some(policy) => Self::Sent(policy.clone()),
            None if policies.is_empty() => Self::Nothing,
            None if knows_clusters => Self::Unsent,
            None => Self::Unknown,
        }
    }

    /// The retries that requests without a key would lose. `Nothing` if the rule lets no such
    /// request pass, or if its JSON, `written`, already has `unkeyed_retries`. `routes` is `None`
    /// if they are not in the document.
    pub(crate) fn at_stake(
        gateway: &Gateway<'a>,
        routes: Option<&[Route<'a>]>,
        rule: &Rule,
        written: &Value,
    ) -> Self {
        let is_undecided = passes_without_key(rule) && written.get("unkeyed_retries").is_none();
        if !is_undecided {
            return Self::Nothing;
        }
        routes.map_or(Self::UnknownRoutes, |routes| Self::of(gateway, routes))
    }

    /// A note that asks the user to choose `unkeyed_retries`. `None` if no retries are at stake.
    pub(crate) fn choice_for(&self, rule: &Rule) -> Option<String> {
        let why = match self {
            Self::Nothing => return None,
            Self::Unsent => {
                "that is the default, although your policy repeats only unsent requests"
            }
            Self::Sent(_) => "your policy can send a request twice",
            Self::Unknown => "a cluster outside this file may send a request twice",
            Self::UnknownRoutes => "a route outside these files may send a request twice",
        };

        Some(format!(
            "Enforcing ends Envoy's retries also for requests without a key, because {why}. To \
             choose, give the rule `{}` `\"unkeyed_retries\": \"keep\"` or `\"strip\"`.",
            rule.name
        ))
    }
}

/// Hedging, an extension, or a header such as `x-envoy-retry-on` that the route adds.
fn other_cause_of_retries<'a>(route: &Route<'a>) -> Option<Node<'a>> {
    let hedging =
        route.inherited("hedge_policy").filter(|policy| policy.is_true("hedge_on_per_try_timeout"));
    hedging
        .or_else(|| route.inherited("retry_policy_typed_config"))
        .or_else(|| added_retry_condition(route))
}

pub(super) fn check(case: &Case<'_>, found: &mut Findings) {
    for rule in case.config.rules.iter().filter(|rule| rule.unkeyed_retries == UnkeyedRetries::Keep)
    {
        if let Retries::Sent(setting) = Retries::of(case.gateway, &case.routes(rule)) {
            let what = format!(
                "the rule `{}` keeps retries that can send a request without a key twice",
                rule.name
            );
            let instead = format!(
                "only `retry_on: {}`, or `\"unkeyed_retries\": \"strip\"`",
                UNSENT.join(",")
            );
            let place = case.gateway.place(setting.path(), None);
            found.add(Lint::UnkeyedRetries, place, what, instead);
        }
    }
}
