//! `envoy-config --into`: divides a route's changes to response headers between the client's
//! listener and the internal listener, through which the filter calls the upstream.
//!
//! The filter responds with a local reply. Envoy applies the client's route to that reply while it
//! is still empty, and the filter then adds the service's headers. So the client's route still adds
//! its headers, but removes and overwrites nothing. The internal listener removes these headers
//! instead.
//!
//! That is not enough where the result depends on the service, as with `ADD_IF_ABSENT`. The
//! internal listener then decides the header, and sends a copy. A filter before Latchkey overwrites
//! the header with that copy.
//!
//! With `runtime_fraction`, a replay can take another route than its payment, and get a header that
//! the payment did not. A mark in the stored response then says that a missing copy means no
//! header.

use std::collections::BTreeSet;

use latchkey_core::request::headers::stored;
use serde_json::{Value, json};

use super::mutations::{header_mutation, overwrite};
use crate::execution::{Edit, HeaderChange, Side, Source, commands, header_changes, levels};
use crate::into::obstacles::Obstacle;
use crate::into::reach::has;
use crate::node::Node;
use crate::read::Route;

/// The header that marks a response of the internal listener.
const MARK: &str = "latchkey-decided";

/// For [`stored`]: cookies do not count as stored, whatever a rule says.
const STORES_COOKIES: bool = false;

/// The response headers that the internal listener *decides*: it computes their final value, and
/// sends that to the client's listener in a second header, the *copy*.
#[derive(Default)]
pub(super) struct Responses {
    decided: BTreeSet<String>,
    /// The decided headers that only some routes add, where `runtime_fraction` picks the route.
    by_chance: BTreeSet<String>,
    pub(super) obstacles: Vec<Obstacle>,
}

impl Responses {
    /// Finds the headers to decide on `routes`. `certain` are those routes that requests take with
    /// the usual spelling of their path.
    pub(super) fn of<'a: 'r, 'r>(
        routes: impl IntoIterator<Item = &'r Route<'a>>,
        certain: &[Route<'_>],
    ) -> Self {
        let mut responses = Self::default();
        let routes: Vec<&Route<'_>> = routes.into_iter().collect();
        for route in &routes {
            responses.add_route(route, &routes, certain);
        }
        responses
    }

    /// Finds the headers of `route`, which is one of `all`, that the internal listener must decide.
    fn add_route(&mut self, route: &Route<'_>, all: &[&Route<'_>], certain: &[Route<'_>]) {
        let weighted = route.node.items("route.weighted_clusters.clusters");
        for (index, level) in levels(route).iter().enumerate() {
            // The levels begin with the weighted clusters, and the route itself follows them.
            let is_cluster_level = index < weighted.len();
            let is_route_level = index == weighted.len();

            for change in header_changes(level, Side::Response) {
                let name = &change.name;
                let is_addition = change.edit != Edit::Remove;

                // Each listener chooses its own weighted cluster.
                let is_of_cluster = is_cluster_level && is_addition;
                // Envoy applies no route to the filter's reply if that route responds directly.
                let is_skipped = !route.forwards() && has(certain, route);
                // With `runtime_fraction`, a replay can take another route.
                let is_by_chance =
                    is_route_level && name != "set-cookie" && has_fraction(&route.host);

                if is_by_chance
                    && is_addition
                    && stored(name, STORES_COOKIES)
                    && sibling_lacks(route, all, name)
                {
                    self.by_chance.insert(name.clone());
                }

                if is_of_cluster && !weighted.iter().all(|cluster| adds(cluster, name)) {
                    let what =
                        format!("only some of the weighted clusters add `{name}` to responses");
                    self.obstacles.push(Obstacle::new(&change.node, what));
                } else if is_of_cluster
                    || is_skipped
                    || is_by_chance
                    || depends_on_execution(route, &change)
                {
                    self.decide(&change);
                }
            }
        }
    }

    /// Lets the internal listener decide the header of this change, unless it is a removal.
    fn decide(&mut self, change: &HeaderChange<'_>) {
        if change.edit == Edit::Remove {
            return;
        }
        // The copy joins all lines with commas, which cookies do not survive.
        if change.name == "set-cookie" {
            let what = "this `set-cookie` in `response_headers_to_add` depends on the service or \
                        its cluster";
            self.obstacles.push(Obstacle::new(&change.node, what));
        }
        self.decided.insert(change.name.clone());
    }

    /// Whether the internal listener makes the changes to this header as they are written.
    pub(super) fn decides(&self, header: &str) -> bool {
        self.decided.contains(header)
    }

    /// Makes the internal listener's connection manager send the copies.
    pub(super) fn send_back(&self, manager: &mut Value) {
        let mut mutations = Vec::new();
        for header in &self.decided {
            mutations.push(json!({ "remove": copy_name(header) }));
            // `%RESP%` would only give the first line.
            let lines = format!("%CEL(response.headers[\"{header}\"])%");
            mutations.push(overwrite(&copy_name(header), &lines));
        }
        if !self.by_chance.is_empty() {
            mutations.push(overwrite(MARK, "true"));
        }

        if let Some(all) = manager["http_filters"].as_array_mut() {
            all.splice(..0, header_mutation("latchkey_decided_headers", Vec::new(), mutations));
        }
    }

    /// The mutations of the first listener that put the copies in place.
    pub(super) fn restorations(&self) -> Vec<Value> {
        let mut mutations = Vec::new();
        for header in &self.decided {
            if self.by_chance.contains(header) {
                // A response with the mark must lose the header unless it has a copy. But Envoy can
                // only remove a header from all responses. So a response without the mark first
                // saves its own value as the copy, and gets it back below.
                let own = format!(
                    "%CEL('{MARK}' in response.headers ? '' : response.headers['{header}'])%"
                );
                mutations.push(overwrite(&copy_name(header), &own));
                mutations.push(json!({ "remove": header }));
            }
            mutations.push(overwrite(header, &format!("%RESP({})%", copy_name(header))));
            mutations.push(json!({ "remove": copy_name(header) }));
        }
        if !self.by_chance.is_empty() {
            mutations.push(json!({ "remove": MARK }));
        }
        mutations
    }
}

/// The name of the header's copy. The filter must store the copy for replays exactly if it stores
/// the header, and it stores no header that begins with `x-envoy-`.
fn copy_name(header: &str) -> String {
    let prefix = if stored(header, STORES_COOKIES) { "" } else { "x-envoy-" };
    format!("{prefix}latchkey-decided-{header}")
}

fn has_fraction(host: &Node<'_>) -> bool {
    host.items("routes").iter().any(|route| route.at("match.runtime_fraction").is_some())
}

/// Whether one of `all` routes has the same virtual host as `route`, and does not add `header`.
fn sibling_lacks(route: &Route<'_>, all: &[&Route<'_>], header: &str) -> bool {
    all.iter().any(|other| other.host.path() == route.host.path() && !adds(&other.node, header))
}

fn adds(level: &Node<'_>, header: &str) -> bool {
    header_changes(level, Side::Response)
        .iter()
        .any(|change| change.name == header && change.edit != Edit::Remove)
}

/// Whether the change needs the service's response, or the request as the router has changed it.
fn depends_on_execution(route: &Route<'_>, change: &HeaderChange<'_>) -> bool {
    // The filter restores the service's content type after the route has run.
    change.edit == Edit::Conditional
        || change.name == "content-type"
        || commands(change.value).iter().any(|command| match command.source() {
            Source::Execution | Source::Both => true,
            Source::Request => {
                !command.name.starts_with("REQ") || router_may_change(route, command.argument)
            }
            Source::Process | Source::FirstListener => false,
        })
}

/// Whether the router may change a header that `%REQ(argument)%` reads. The client's route would
/// read the request before that change.
fn router_may_change(route: &Route<'_>, argument: &str) -> bool {
    let argument = argument.to_ascii_lowercase();
    let mut changes =
        levels(route).into_iter().flat_map(|level| header_changes(&level, Side::Request));
    // A name with `:` is a pseudo-header such as `:path`, which the router can rewrite.
    if argument.is_empty() || argument.contains(':') || argument.contains("x-envoy-original-") {
        return true;
    }
    changes.any(|change| argument.split('?').any(|name| name == change.name))
}
