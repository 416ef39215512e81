//! The table of what Latchkey changes for guarded requests, compared with the same Envoy without
//! it.
//!
//! `envoy-config` prints the rows that concern a file, and `docs/envoy-files.md` has all with their
//! reasons. The twin test in `tests/tests/gateway/twin/` fails on a difference for which the
//! command has printed no row.

use latchkey_core::config::{ADVICE_ON_503, Config, Execute, OnStateFailure, Rule};
use latchkey_core::record::OnAmbiguous;

use crate::node::Node;
use crate::read::{Case, Gateway, Inner, Route, draws_cluster, http_options};
use crate::rules::execute_cluster;

/// A difference that we accept.
#[derive(Debug)]
pub struct Difference {
    /// Its name in the manual and in the twin test.
    pub id: &'static str,
    /// What changes. The commands print only this line.
    pub what: &'static str,
    /// Whether this difference applies to a rule in its Envoy.
    concerns: fn(&Guarded<'_>) -> bool,
}

/// All accepted differences, with the costliest first.
pub const DIFFERENCES: &[Difference] = &[
    Difference {
        id: "held",
        what: "After a lost response, or by default a 5xx, retries get 409.",
        concerns: |guarded| guarded.holds(),
    },
    Difference {
        id: "shedding",
        what: ADVICE_ON_503,
        concerns: |guarded| guarded.holds() && guarded.rule.statuses.word(503).is_none(),
    },
    Difference {
        id: "store",
        what: "Without Latchkey's store, requests get 503.",
        concerns: |guarded| guarded.rule.on_state_failure == OnStateFailure::Reject,
    },
    Difference {
        id: "attached",
        what: "Failed connections are not retried, and `per_try_timeout` is off.",
        concerns: |guarded| !guarded.is_detached() && guarded.has("retry_policy"),
    },
    Difference {
        id: "retries",
        what: "Envoy's retries and hedging are off.",
        concerns: |guarded| guarded.has("retry_policy"),
    },
    Difference {
        id: "repeats",
        what: "Latchkey repeats unsent requests, but may pick the same host.",
        concerns: |guarded| guarded.is_detached() && guarded.has("retry_policy"),
    },
    Difference {
        id: "hashing",
        what: "Hashed requests fail until Envoy removes their dead host.",
        concerns: |guarded| guarded.has("hash_policy") && guarded.has("retry_policy"),
    },
    Difference {
        id: "timeout",
        what: "The rule's timeout, by default 30 s, replaces the route's.",
        concerns: |guarded| guarded.is_detached(),
    },
    Difference {
        id: "ejection",
        what: "Envoy's outlier detection no longer ejects a frozen host.",
        concerns: |guarded| guarded.is_detached() && guarded.loses_ejection,
    },
    Difference {
        id: "bodies",
        what: "Bodies are buffered, and limited in size: by default, a request to 1 MiB.",
        concerns: |_| true,
    },
    Difference {
        id: "messages",
        what: "Some headers and errors differ. Your service stops compressing.",
        concerns: |_| true,
    },
    Difference {
        id: "counters",
        what: "Envoy counts failed connections as 503s.",
        concerns: |guarded| guarded.is_detached(),
    },
    Difference {
        id: "log-line",
        what: "The access log has host and flags on a second line.",
        concerns: |guarded| guarded.logs_calls,
    },
    Difference {
        id: "log-gaps",
        what: "The access log cannot name the host or the flags.",
        concerns: |guarded| {
            guarded.is_detached() && guarded.has("access_log") && !guarded.logs_calls
        },
    },
    Difference {
        id: "log-cluster",
        what: "The access log can name the wrong weighted cluster.",
        concerns: |guarded| {
            let mut all = guarded.settings.iter().filter_map(|node| node.at("weighted_clusters"));
            guarded.is_detached()
                && guarded.has("access_log")
                && all.any(|weighted| draws_cluster(&weighted))
        },
    },
    Difference {
        id: "traces",
        what: "A trace that Envoy starts is split in two.",
        concerns: |guarded| guarded.is_detached() && guarded.has("tracing.provider"),
    },
    Difference {
        id: "cookies",
        what: "New clients share the cookies that Envoy generates for hashing.",
        concerns: |guarded| {
            let mut hashes = guarded.settings.iter().flat_map(|node| node.items("hash_policy"));
            guarded.is_detached() && hashes.any(|hash| hash.at("cookie.ttl").is_some())
        },
    },
    Difference {
        id: "connections",
        what: "Upstream connections no longer follow the client's connection or protocol.",
        concerns: |guarded| {
            let follows = |node: &Node<'_>| {
                node.is_true("connection_pool_per_downstream_connection")
                    || node.get("use_downstream_protocol_config").is_some()
                    || node.text("protocol_selection") == Some("USE_DOWNSTREAM_PROTOCOL")
            };
            guarded.is_detached() && guarded.settings.iter().any(follows)
        },
    },
];

/// A rule, and what we know of the Envoy around it.
struct Guarded<'a> {
    rule: &'a Rule,
    /// The connection manager, virtual hosts, route actions, clusters and HTTP options that its
    /// requests pass.
    settings: Vec<Node<'a>>,
    /// Whether its internal listener has an access log.
    logs_calls: bool,
    /// Whether one of its routes [`loses_ejection`].
    loses_ejection: bool,
}

impl<'a> Guarded<'a> {
    fn new(case: &Case<'a>, rule: &'a Rule) -> Self {
        let routes = case.routes(rule);
        let mut settings = vec![case.guard.manager.node.clone()];
        settings.extend(routes.iter().map(|route| route.host.clone()));
        settings.extend(routes.iter().filter_map(|route| route.node.get("route")));
        for name in routes.iter().flat_map(Route::clusters) {
            let cluster = case.gateway.cluster(name);
            settings.extend(cluster.cloned().into_iter().chain(cluster.and_then(http_options)));
        }

        let inner = execute_cluster(rule).map(|(cluster, _)| case.gateway.inner(cluster));
        let logs_calls = matches!(inner, Some(Inner::Managers(managers))
            if managers.iter().any(|manager| manager.node.get("access_log").is_some()));
        let loses_ejection = routes.iter().any(|route| loses_ejection(case.gateway, route));
        Self { rule, settings, logs_calls, loses_ejection }
    }

    /// Whether any of the `settings` has this field.
    fn has(&self, field: &str) -> bool {
        self.settings.iter().any(|node| node.at(field).is_some())
    }

    /// Whether retries of a key are rejected while its outcome is unknown.
    fn holds(&self) -> bool {
        self.rule.terms.on_ambiguous != OnAmbiguous::Reexecute && !self.rule.key.is_session
    }

    /// Whether the filter sends the request upstream itself, instead of passing it on to the
    /// router.
    fn is_detached(&self) -> bool {
        self.rule.execute != Execute::Attached
    }

    fn ids(&self) -> Vec<&'static str> {
        DIFFERENCES.iter().filter(|row| (row.concerns)(self)).map(|row| row.id).collect()
    }
}

/// Whether a cluster of the route may have outlier detection that learns of no timeout.
///
/// Under a detached rule, the filter's timeout replaces the route's, so Envoy sees none.
fn loses_ejection(gateway: &Gateway<'_>, route: &Route<'_>) -> bool {
    let clusters = gateway.clusters_of(route);
    let ejects = clusters.iter().any(|cluster| cluster.get("outlier_detection").is_some());
    // The document lacks one of the route's clusters, or the route names none.
    let is_unknown = clusters.len() < route.clusters().len().max(1);
    ejects || is_unknown
}

/// A note with the rows that concern `new`, and did not yet concern `old`.
pub(crate) fn between(old: &Gateway<'_>, new: &Gateway<'_>) -> Option<String> {
    let known = ids_in(old);
    let mut ids = ids_in(new);
    ids.retain(|id| !known.contains(id));
    note(&ids)
}

/// A note with the rows that concern these rules in any Envoy.
pub(crate) fn of_rules(config: &Config) -> Option<String> {
    let ids = |rule| {
        Guarded { rule, settings: Vec::new(), logs_calls: false, loses_ejection: false }.ids()
    };
    note(&config.rules.iter().flat_map(ids).collect::<Vec<_>>())
}

fn ids_in(gateway: &Gateway<'_>) -> Vec<&'static str> {
    let mut ids = Vec::new();
    for guard in &gateway.guards() {
        let Some(config) = &guard.config() else { continue };
        let case = Case { gateway, guard, config };
        ids.extend(config.rules.iter().flat_map(|rule| Guarded::new(&case, rule).ids()));
    }
    ids
}

fn note(ids: &[&str]) -> Option<String> {
    let mut lines = vec!["What enforcing changes (docs/envoy-files.md#what-latchkey-changes):"];
    lines.extend(DIFFERENCES.iter().filter(|row| ids.contains(&row.id)).map(|row| row.what));
    if ids.is_empty() {
        return None;
    }
    Some(lines.join("\n  - "))
}
