//! Finds the filters that change a request after Envoy has chosen its route, for `latchkey check`.
//!
//! Envoy chooses the route once, by *inputs* such as headers, and caches it. A filter that changes
//! an input without clearing that cache does so *silently*: the request keeps a route that it would
//! no longer match. Each function `by_…` says whether one type of filter changes an input.

use super::{Answer, DRAW, Filter, Route, Script};
use crate::node::Node;

const CLEAR_ROUTE_CACHE: &str = "clear_route_cache";

/// A part of a request by which Envoy chooses its route or its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// In lower case.
    Header(String),
    Parameter(String),
    /// A namespace of dynamic metadata.
    Metadata(String),
    /// A key of the filter state.
    State(String),
}

impl Input {
    /// Its name in a message.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Header(name) => format!("the header `{name}`"),
            Self::Parameter(name) => format!("the query parameter `{name}`"),
            Self::Metadata(name) => format!("the metadata `{name}`"),
            Self::State(name) => format!("the filter state `{name}`"),
        }
    }

    fn is_header(&self, name: Option<&str>) -> bool {
        matches!((self, name), (Self::Header(own), Some(name)) if own.eq_ignore_ascii_case(name))
    }

    fn is_parameter(&self, name: Option<&str>) -> bool {
        matches!(self, Self::Parameter(own) if Some(own.as_str()) == name)
    }

    fn is_metadata(&self, name: Option<&str>) -> bool {
        matches!(self, Self::Metadata(own) if Some(own.as_str()) == name)
    }

    /// Whether Envoy's `StringMatcher` selects this header. A regular expression gives `Unknown`.
    fn is_selected(&self, matcher: &Node<'_>) -> Answer {
        let Self::Header(name) = self else { return Answer::No };
        if matcher.get("safe_regex").is_some() {
            return Answer::Unknown;
        }

        let text = |field: &str| matcher.text(field).map(str::to_ascii_lowercase);
        Answer::from(
            text("exact").is_some_and(|exact| *name == exact)
                || text("prefix").is_some_and(|prefix| name.starts_with(&prefix))
                || text("suffix").is_some_and(|suffix| name.ends_with(&suffix))
                || text("contains").is_some_and(|infix| name.contains(&infix)),
        )
    }
}

impl<'a> Route<'a> {
    /// The inputs that select this route, apart from its path, each with its field.
    pub(crate) fn inputs(&self) -> Vec<(Input, Node<'a>)> {
        let header = |name: &str| Input::Header(name.to_ascii_lowercase());
        let mut inputs = Vec::new();
        let mut add = |list: &str, field: &str, input: &dyn Fn(&str) -> Input| {
            for condition in self.node.items(list) {
                inputs.push((input(condition.text(field).unwrap_or_default()), condition));
            }
        };

        add("match.headers", "name", &header);
        add("match.cookies", "name", &|_| header("cookie"));
        add("match.query_parameters", "name", &|name| Input::Parameter(name.to_owned()));
        add("match.dynamic_metadata", "filter", &|name| Input::Metadata(name.to_owned()));
        add("match.filter_state", "key", &|name| Input::State(name.to_owned()));

        for field in ["route.cluster_header", "route.weighted_clusters.header_name"] {
            if let (Some(name), Some(node)) = (self.node.text(field), self.node.at(field))
                && name != DRAW
            {
                inputs.push((header(name), node));
            }
        }
        inputs
    }
}

impl<'a> Filter<'a> {
    /// Its configuration, and those that these routes have for it.
    pub(crate) fn configs_on(&self, routes: &[Route<'a>]) -> Vec<Node<'a>> {
        let mut configs: Vec<Node<'a>> = self.config().into_iter().collect();
        let parents = routes.first().into_iter().flat_map(|route| [&route.host, &route.config]);
        for level in routes.iter().map(|route| &route.node).chain(parents) {
            for (name, config) in level.entries("typed_per_filter_config") {
                if name == self.name() {
                    configs.push(config.get("config").unwrap_or(config));
                }
            }
        }
        configs
    }

    /// Whether it makes Envoy choose the route again, at least for some requests.
    pub(crate) fn clears_route(&self) -> bool {
        let Some(config) = self.config() else { return false };
        config.is_true(CLEAR_ROUTE_CACHE)
            || config.text("route_cache_action") == Some("CLEAR")
            || config
                .entries("providers")
                .iter()
                .any(|(_, provider)| provider.is_true(CLEAR_ROUTE_CACHE))
    }

    /// Whether it changes `input` with this `config`, and leaves the request on its old route.
    pub(crate) fn changes_silently(&self, config: &Node<'_>, input: &Input) -> Answer {
        if self.kind == "JwtAuthentication" {
            let providers = config.entries("providers");
            let mut silent =
                providers.iter().filter(|(_, provider)| !provider.is_true(CLEAR_ROUTE_CACHE));
            return silent.any(|(_, provider)| by_jwt_provider(provider, input)).into();
        }
        if self.clears_route() {
            return Answer::No;
        }

        match self.kind {
            "HeaderMutation" => by_mutations(config, input),
            "ExtAuthz" => by_authorization_service(config, input),
            "ExternalProcessor" => by_service(input),
            "ApiKeyAuth" => by_api_key(config, input).into(),
            "BasicAuth" => input.is_header(config.text("forward_username_header")).into(),
            "Lua" => {
                let own = self.config();
                // Lua clears the route unless `clear_route_cache` is false. A true value has
                // returned above, so if the field exists, it is false.
                let keeps_route = own.is_some_and(|own| own.get(CLEAR_ROUTE_CACHE).is_some());
                by_script(&Script::new([config]), keeps_route, input).into()
            }
            _ => by_metadata_filter(config, input).into(),
        }
    }
}

fn by_jwt_provider(provider: &Node<'_>, input: &Input) -> bool {
    let in_metadata = ["payload_in_metadata", "header_in_metadata", "failed_status_in_metadata"];
    let writes = input.is_header(provider.text("forward_payload_header"))
        || provider
            .items("claim_to_headers")
            .iter()
            .any(|claim| input.is_header(claim.text("header_name")))
        || (input.is_metadata(Some("envoy.filters.http.jwt_authn"))
            && in_metadata.iter().any(|field| provider.get(field).is_some()));

    writes || removes_token(provider, input)
}

/// Whether a provider of `jwt_authn` takes its token from `input`, and removes it from the request.
pub(crate) fn removes_token(provider: &Node<'_>, input: &Input) -> bool {
    let headers = provider.items("from_headers");
    let parameters = provider.texts("from_params");
    let has_default_sources =
        headers.is_empty() && parameters.is_empty() && provider.items("from_cookies").is_empty();

    let has_token = if has_default_sources {
        input.is_header(Some("authorization")) || input.is_parameter(Some("access_token"))
    } else {
        headers.iter().any(|header| input.is_header(header.text("name")))
            || parameters.iter().any(|name| input.is_parameter(Some(name)))
    };
    has_token && !provider.is_true("forward")
}

fn by_mutations(config: &Node<'_>, input: &Input) -> Answer {
    let mut changes = Answer::No;
    for mutation in config.items("mutations.request_mutations") {
        let name = mutation.text("remove").or(mutation.text("append.header.key"));
        changes = changes.max(input.is_header(name).into());
        if let Some(matcher) = mutation.at("remove_on_match.key_matcher") {
            changes = changes.max(input.is_selected(&matcher));
        }
    }

    for mutation in config.items("mutations.query_parameter_mutations") {
        let name = mutation.text("remove").or(mutation.text("append.record.key"));
        changes = changes.max(input.is_parameter(name).into());
    }
    changes
}

fn by_authorization_service(config: &Node<'_>, input: &Input) -> Answer {
    if input.is_metadata(Some("envoy.filters.http.ext_authz")) {
        return Answer::Yes;
    }
    if config.get("grpc_service").is_some() {
        return by_service(input);
    }

    let lists = ["allowed_upstream_headers", "allowed_upstream_headers_to_append"];
    let patterns = lists.iter().flat_map(|list| {
        config.items(&format!("http_service.authorization_response.{list}.patterns"))
    });
    patterns.map(|pattern| input.is_selected(&pattern)).max().unwrap_or(Answer::No)
}

/// A gRPC service can change any header. We trust it to leave the method, the host and the path
/// alone.
fn by_service(input: &Input) -> Answer {
    match input {
        Input::Header(name) if !name.starts_with(':') => Answer::Unknown,
        Input::Header(_) | Input::Parameter(_) | Input::Metadata(_) | Input::State(_) => Answer::No,
    }
}

fn by_api_key(config: &Node<'_>, input: &Input) -> bool {
    let has_key = |source: &Node<'_>| {
        input.is_header(source.text("header"))
            || input.is_header(source.text("cookie").map(|_| "cookie"))
            || input.is_parameter(source.text("query"))
    };
    input.is_header(config.text("forwarding.header"))
        || (config.is_true("forwarding.hide_credentials")
            && config.items("key_sources").iter().any(has_key))
}

/// Whether a Lua script changes `input` silently, as far as its text shows. Any change of a header
/// makes Envoy choose the route again, unless the filter is set to keep it (`keeps_route`).
fn by_script(script: &Script, keeps_route: bool, input: &Input) -> bool {
    let clears_route = script.clears_route_cache() == Answer::Yes
        || (script.changes_headers() == Answer::Yes && !keeps_route);
    if script.handles_requests() != Answer::Yes || clears_route {
        return false;
    }

    let changes = match input {
        Input::Header(name) => script.writes(name).max(script.removes(name)),
        Input::Metadata(name) | Input::State(name) => script.sets(name),
        Input::Parameter(_) => script.writes(":path"),
    };
    changes == Answer::Yes
}

/// `header_to_metadata`, `set_metadata` and `set_filter_state`, whose types are all called
/// `Config`.
fn by_metadata_filter(config: &Node<'_>, input: &Input) -> bool {
    let writes = |settings: &Node<'_>| input.is_metadata(settings.text("metadata_namespace"));
    writes(config)
        || config.items("metadata").iter().any(writes)
        || config.items("request_rules").iter().any(|rule| by_header_to_metadata(rule, input))
        || config.items("on_request_headers").iter().any(|setting| by_filter_state(setting, input))
}

/// A `rule` of `header_to_metadata` writes metadata, and can remove the header that it reads.
fn by_header_to_metadata(rule: &Node<'_>, input: &Input) -> bool {
    const DEFAULT_NAMESPACE: &str = "envoy.filters.http.header_to_metadata";

    if rule.is_true("remove") && input.is_header(rule.text("header")) {
        return true;
    }

    let actions = ["on_header_present", "on_header_missing", "on_present", "on_missing"];
    actions.iter().filter_map(|field| rule.get(field)).any(|action| {
        let namespace = action.text("metadata_namespace").unwrap_or(DEFAULT_NAMESPACE);
        input.is_metadata(Some(namespace))
    })
}

fn by_filter_state(setting: &Node<'_>, input: &Input) -> bool {
    let Input::State(key) = input else { return false };
    setting.text("object_key") == Some(key)
}
