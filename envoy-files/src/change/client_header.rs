//! `latchkey check --against`: reports a change of the filters that write clients' names into a
//! header. The rule then stays the same, but keys are stored under these names.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_core::config::{ClientName, ClientRule, Rule, RuleMode};

use super::{Lint, Report, Version};
use crate::checks::{loads_code, names};
use crate::node::Node;
use crate::read::{Filter, Guard, Route, Traffic};

/// The fields of Envoy's `DataSource` with which a script's code is not readable in the file.
const CODE_ELSEWHERE: [&str; 3] = ["filename", "inline_bytes", "environment_variable"];

/// What decides the header's value for some requests.
#[derive(Default)]
struct Writers<'a> {
    /// Scripts, claims and values, in the order of their filters.
    settings: Vec<String>,
    /// The clients' names for each API key. A dump has one placeholder for all keys.
    api_keys: BTreeMap<&'a str, BTreeSet<&'a str>>,
}

/// The [`Writers`] on each route, by the route's domains and `match`.
type ByRoute<'a> = Vec<(String, Writers<'a>)>;

pub(super) fn check(report: &mut Report<'_>) {
    let (old, new) = (report.old, report.new);
    let headers: BTreeSet<_> =
        old.config.rules.iter().flat_map(Rule::clients).filter_map(header_of).collect();

    for header in headers.into_iter().filter(|header| is_changed(old, new, header)) {
        let what = format!(
            "retries run again, unless each client keeps its name. You change a filter that may \
             set `{header}`"
        );
        let instead = format!(
            "no change if each caller gets the same `{header}` as before. Otherwise keep the old \
             filter, and follow docs/identify.md#rename-callers"
        );
        report.add(Lint::ClientFilterChanged, "rules", what, &instead);
    }
}

fn header_of(client: &ClientRule) -> Option<&str> {
    if let ClientName::Header(header) = &client.name { Some(header) } else { None }
}

/// The rules that store keys under the names in `header`, or look for them there.
fn rules_with<'a>(version: &'a Version<'_>, header: &str) -> Vec<&'a Rule> {
    let uses = |rule: &&Rule| rule.clients().any(|client| header_of(client) == Some(header));
    version.config.rules.iter().filter(|rule| rule.mode == RuleMode::Enforce).filter(uses).collect()
}

fn is_changed(old: &Version<'_>, new: &Version<'_>, header: &str) -> bool {
    let (Some(old_guard), Some(new_guard)) = (&old.guard, &new.guard) else { return false };
    // Other findings report a rule that begins or stops to use the header.
    if rules_with(old, header).is_empty() || rules_with(new, header).is_empty() {
        return false;
    }

    let (before, after) = (by_route(old, header), by_route(new, header));
    if before.is_empty() || after.is_empty() {
        // A document lacks its routes, so only the filters can be compared.
        return Writers::of(new_guard, None, header).renames(&Writers::of(old_guard, None, header));
    }

    after.iter().any(|(route, writers)| match before.iter().find(|(known, _)| known == route) {
        Some((_, old_writers)) => writers.renames(old_writers),
        // A new route may take the requests of any old one.
        None => before.iter().any(|(_, old_writers)| writers.renames(old_writers)),
    })
}

/// Empty if the document does not have the routes of the rules that use `header`.
fn by_route<'a>(version: &'a Version<'a>, header: &str) -> ByRoute<'a> {
    let (Some(gateway), Some(guard)) = (version.gateway, &version.guard) else { return Vec::new() };

    let mut all = ByRoute::new();
    for rule in rules_with(version, header) {
        for route in gateway.routes(guard.manager, Traffic::before(rule)) {
            if route.forwards() && route.runs(guard.filter()) {
                let matches = route.node.get("match").map(|matches| matches.value());
                let name = format!("{:?} {matches:?}", route.host.texts("domains"));
                all.push((name, Writers::of(guard, Some(&route), header)));
            }
        }
    }
    all
}

impl<'a> Writers<'a> {
    /// Reads the filters before `guard`, as they run on `route`.
    fn of(guard: &Guard<'a>, route: Option<&Route<'a>>, header: &str) -> Self {
        let mut writers = Self::default();
        for filter in guard.before().iter().filter(|filter| !filter.is_carrier()) {
            let Some(config) = filter.config() else { continue };
            if route.is_some_and(|route| !route.runs(filter)) {
                continue;
            }

            // Envoy's `FilterConfig` can wrap a route's settings.
            let own = route.and_then(|route| route.per_filter(filter.name()));
            let own = own.map(|own| own.get("config").unwrap_or(own));
            match filter.kind {
                "Lua" => {
                    let scripts = scripts(&config, own.as_ref(), route.is_some());
                    let parameters = script_parameters(filter, route, own.as_ref());
                    writers.add_scripts(&scripts, &parameters, header);
                }
                "JwtAuthentication" => writers.add_claims(&config, header),
                "HeaderMutation" => {
                    [config].iter().chain(&own).for_each(|list| writers.add_values(list, header));
                }
                "ApiKeyAuth" => writers.add_api_keys(&config, own.as_ref(), header),
                // The other filters take the name from the request, or from a service.
                _ => {}
            }
        }
        writers
    }

    /// Whether a caller may get another name than `old` has given it.
    fn renames(&self, old: &Self) -> bool {
        let loses_name = |(key, names): (_, &BTreeSet<_>)| {
            self.api_keys.get(key).is_some_and(|new_names| !names.is_subset(new_names))
        };
        self.settings != old.settings || old.api_keys.iter().any(loses_name)
    }

    fn add_scripts(&mut self, scripts: &[Script<'_>], parameters: &str, header: &str) {
        for script in scripts {
            let (text, may_write) = match *script {
                Script::Code(code) => (code, names(code, header) || loads_code(code)),
                Script::Elsewhere(place) => (place, true),
            };
            if may_write || names(parameters, header) {
                self.settings.extend([text, parameters].map(str::to_owned));
            }
        }
    }

    fn add_claims(&mut self, config: &Node<'_>, header: &str) {
        let providers = config.entries("providers");
        let copies = providers.iter().flat_map(|(_, provider)| provider.items("claim_to_headers"));
        // A further provider with the same claim renames nobody.
        let claims: BTreeSet<_> = copies
            .filter(|copy| is_header(copy.text("header_name"), header))
            .filter_map(|copy| copy.text("claim_name"))
            .collect();
        self.settings.extend(claims.into_iter().map(str::to_owned));
    }

    fn add_values(&mut self, config: &Node<'_>, header: &str) {
        for mutation in config.items("mutations.request_mutations") {
            if is_header(mutation.text("append.header.key"), header) {
                self.settings.extend(mutation.text("append.header.value").map(str::to_owned));
            }
        }
    }

    fn add_api_keys(&mut self, config: &Node<'a>, own: Option<&Node<'a>>, header: &str) {
        let setting = |field: &str| own.and_then(|own| own.get(field)).or(config.get(field));
        if !is_header(setting("forwarding").and_then(|to| to.text("header")), header) {
            return;
        }

        for credential in setting("credentials").iter().flat_map(Node::list) {
            if let (Some(key), Some(client)) = (credential.text("key"), credential.text("client")) {
                self.api_keys.entry(key).or_default().insert(client);
            }
        }
    }
}

enum Script<'a> {
    Code(&'a str),
    /// The name of its file, or whatever else stands for its code.
    Elsewhere(&'a str),
}

/// The scripts that a Lua filter may run. A route's settings, `own`, can replace the default one. If
/// the route is not known, it may choose any.
fn scripts<'a>(config: &Node<'a>, own: Option<&Node<'a>>, is_route_known: bool) -> Vec<Script<'a>> {
    let read = |source: Node<'a>| {
        let elsewhere = || CODE_ELSEWHERE.iter().find_map(|field| source.text(field));
        source
            .text("inline_string")
            .map(Script::Code)
            .or_else(|| elsewhere().map(Script::Elsewhere))
    };
    let named = config.entries("source_codes").into_iter();

    if let Some(source) = own.and_then(|own| own.get("source_code")) {
        return read(source).into_iter().collect();
    }
    if let Some(chosen) = own.and_then(|own| own.text("name")) {
        return named
            .filter(|(name, _)| *name == chosen)
            .filter_map(|(_, code)| read(code))
            .collect();
    }

    let default = config.get("default_source_code").and_then(read);
    let mut scripts = Vec::from_iter(default.or(config.text("inline_code").map(Script::Code)));
    if !is_route_known {
        scripts.extend(named.filter_map(|(_, source)| read(source)));
    }
    scripts
}

/// What a script gets from its route with `filterContext()` and `metadata()`, as text.
fn script_parameters(
    filter: &Filter<'_>,
    route: Option<&Route<'_>>,
    own: Option<&Node<'_>>,
) -> String {
    let context = own.and_then(|own| own.get("filter_context"));
    let metadata = route
        .into_iter()
        .flat_map(|route| route.node.entries("metadata.filter_metadata"))
        .filter(|(name, _)| [filter.name(), "envoy.filters.http.lua"].contains(name))
        .map(|(_, values)| values);
    context.into_iter().chain(metadata).map(|values| values.value().to_string()).collect()
}

fn is_header(name: Option<&str>, header: &str) -> bool {
    name.is_some_and(|name| name.eq_ignore_ascii_case(header))
}
