//! `latchkey check --against`: reads what decides the value of a request's header, from the filters
//! before Latchkey. The usual ways in which a dump spells a file differently make no difference.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::checks::{collect, computes_names, may_remove, may_use_header, names};
use crate::node::Node;
use crate::read::{Filter, Guard, Route, plain_code};

/// What a dump has in place of an API key, and of its client's name.
const REDACTED: &str = "[redacted]";

/// The fields of Envoy's `DataSource` with which a script's code is not readable in the file.
const CODE_ELSEWHERE: [&str; 3] = ["filename", "inline_bytes", "environment_variable"];

/// The functions of Lua that load other code.
const LOADS: [&str; 5] = ["require", "dofile", "load", "loadfile", "loadstring"];

/// What stands before the name of a header that a script or a value reads, in [`plain_code`].
const READS: [&str; 3] = [":get(\"", "%req(", "%request_header("];

/// What decides a header's value for some requests.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Writers {
    /// Kinds of filters, scripts, claims and values. Any difference may rename clients.
    settings: Vec<Value>,
    /// The client of each API key. This list may grow and shrink.
    api_keys: BTreeMap<String, String>,
    /// What may decide the value too, but is not in the document.
    pub(super) unseen: BTreeSet<String>,
}

/// Reads filters from the last to the first, and so follows a name back to where it comes from.
struct Reader<'a> {
    writers: Writers,
    header: &'a str,
    /// The headers that the writers so far read.
    inputs: BTreeSet<String>,
}

enum Script<'a> {
    Code(&'a str),
    /// The name of its file, or whatever else stands for its code.
    Elsewhere(&'a str),
}

// === impl Writers ===

impl Writers {
    /// Reads the filters before `guard`, as they run on `route`, or on any route.
    pub(super) fn of(guard: &Guard<'_>, route: Option<&Route<'_>>, header: &str) -> Self {
        let mut reader = Reader { writers: Self::default(), header, inputs: BTreeSet::new() };
        for filter in guard.before().iter().rev() {
            if !filter.is_carrier() && route.is_none_or(|route| route.runs(filter)) {
                reader.read(filter, route);
            }
        }
        reader.writers
    }

    /// Whether a caller may get another name than `old` has given it.
    pub(super) fn renames(&self, old: &Self) -> bool {
        let has_new_name = |(key, name)| self.api_keys.get(key).is_some_and(|new| new != name);
        // A client may get a new API key and a new name at once.
        let [old_names, new_names] =
            [old, self].map(|all| BTreeSet::from_iter(all.api_keys.values()));
        let is_replaced = !old_names.is_subset(&new_names) && !new_names.is_subset(&old_names);

        self.settings != old.settings || old.api_keys.iter().any(has_new_name) || is_replaced
    }
}

// === impl Reader ===

impl Reader<'_> {
    fn read(&mut self, filter: &Filter<'_>, route: Option<&Route<'_>>) {
        let Some(config) = filter.config() else {
            self.writers.unseen.insert(opaque(filter, self.header));
            return;
        };
        // Envoy's `FilterConfig` can wrap a route's settings.
        let own = route.and_then(|route| route.per_filter(filter.name()));
        let own = own.map(|own| own.get("config").unwrap_or(own));

        match filter.kind {
            "Lua" => {
                let parameters = script_parameters(filter, route, own.as_ref());
                for script in scripts(&config, own.as_ref(), route.is_some()) {
                    self.add_script(filter, &script, &parameters);
                }
            }
            "JwtAuthentication" => self.add_claims(&config),
            // Envoy applies the route's list last, so read it first.
            "HeaderMutation" => own.iter().chain([&config]).for_each(|list| self.add_values(list)),
            "ApiKeyAuth" => self.add_api_keys(&config, own.as_ref()),
            "BasicAuth" => {
                if self.matters(config.text("forward_username_header")) {
                    self.writers.settings.push(filter.kind.into());
                }
            }
            _ => self.add_other(filter, &config, own.as_ref()),
        }
    }

    /// The header, and those from which its value is made.
    fn headers(&self) -> Vec<String> {
        self.inputs.iter().cloned().chain([self.header.to_owned()]).collect()
    }

    /// Whether `name` is the header, or one from which its value is made.
    fn matters(&self, name: Option<&str>) -> bool {
        let name = name.map(str::to_ascii_lowercase);
        name.is_some_and(|name| name == self.header || self.inputs.contains(&name))
    }

    /// Adds a filter that gets its values from a service, or that we do not know.
    fn add_other(&mut self, filter: &Filter<'_>, config: &Node<'_>, own: Option<&Node<'_>>) {
        let headers = self.headers();
        for header in
            headers.iter().filter(|header| may_use_header(filter.kind, config, own, header))
        {
            self.writers.unseen.insert(opaque(filter, self.header));
            for text in mentions(config.value(), header) {
                self.writers.settings.extend([filter.kind, text].map(Value::from));
            }
        }
    }

    /// Adds a script or a header's value, and the headers that it reads.
    fn add_code(&mut self, code: &str) {
        self.writers.settings.push(code.into());

        let code = plain_code(code);
        for rest in READS.iter().flat_map(|start| code.split(start).skip(1)) {
            // `%REQ(x-a?x-b):8%` reads `x-b` if `x-a` is missing.
            let headers = rest.split(['"', ')']).next().unwrap_or_default();
            self.inputs.extend(headers.split('?').map(str::to_owned));
        }
    }

    fn add_script(&mut self, filter: &Filter<'_>, script: &Script<'_>, parameters: &[Value]) {
        let (code, is_partial) = match *script {
            Script::Code(code) => (code, calls_loader(code)),
            Script::Elsewhere(place) => (place, true),
        };
        if is_partial {
            self.writers.unseen.insert("Lua code in other files".to_owned());
        }

        let has_computed_names = code.contains("envoy_on_request") && computes_names(code);
        if has_computed_names {
            let gap = format!(
                "the headers that the filter `{}` may use in a loop or through a variable",
                filter.name()
            );
            self.writers.unseen.insert(gap);
        }

        let plain = plain_code(code);
        let writes = |input: &String| {
            ["add", "replace", "remove"]
                .iter()
                .any(|call| plain.contains(&format!(":{call}(\"{input}\"")))
        };
        let is_named = names(code, self.header)
            || parameters.iter().any(|values| !mentions(values, self.header).is_empty());
        if is_partial || has_computed_names || is_named || self.inputs.iter().any(writes) {
            self.add_code(code);
            self.writers.settings.extend_from_slice(parameters);
            if parameters.iter().any(has_whole_decimal) {
                let gap = "how a script prints a number such as 2.0, which differs between YAML \
                           and JSON";
                self.writers.unseen.insert(gap.to_owned());
            }
        }
    }

    fn add_claims(&mut self, config: &Node<'_>) {
        let mut claims = BTreeSet::new();
        for (name, provider) in config.entries("providers") {
            let issuer = provider.text("issuer").unwrap_or_default();
            for copy in provider.items("claim_to_headers") {
                if let Some(header) = copy.text("header_name")
                    && self.matters(Some(header))
                {
                    let claim = copy.text("claim_name").unwrap_or_default();
                    claims
                        .insert(format!("{name} {issuer} {claim} {}", header.to_ascii_lowercase()));
                }
            }
        }
        self.writers.settings.extend(claims.into_iter().map(Value::from));
    }

    fn add_values(&mut self, config: &Node<'_>) {
        for mutation in config.items("mutations.request_mutations").iter().rev() {
            self.add_removals(mutation);
            if self.matters(mutation.text("append.header.key")) {
                self.add_code(mutation.text("append.header.value").unwrap_or_default());
                // A dump leaves out the default.
                let action = mutation.variant("append.append_action");
                let action = action.filter(|action| action != "APPEND_IF_EXISTS_OR_ADD");
                self.writers.settings.push(action.into());
            }
        }
    }

    fn add_removals(&mut self, mutation: &Node<'_>) {
        for header in self.headers() {
            if may_remove(mutation, &header) {
                self.writers.settings.push(format!("without {header}").into());
            }
        }
    }

    fn add_api_keys(&mut self, config: &Node<'_>, own: Option<&Node<'_>>) {
        let setting = |field: &str| own.and_then(|own| own.get(field)).or(config.get(field));
        if !self.matters(setting("forwarding").and_then(|to| to.text("header"))) {
            return;
        }

        self.writers.settings.push("API keys".into());
        for credential in setting("credentials").iter().flat_map(Node::list) {
            let Some((key, client)) = credential.text("key").zip(credential.text("client")) else {
                continue;
            };
            if client == REDACTED {
                let gap = "the clients of API keys, which a running Envoy hides. Pass Envoy's file";
                self.writers.unseen.insert(gap.to_owned());
            } else {
                self.writers.api_keys.insert(key.to_owned(), client.to_owned());
            }
        }
    }
}

fn opaque(filter: &Filter<'_>, header: &str) -> String {
    format!("what the filter `{}` may contribute to `{header}`", filter.name())
}

/// The scripts that a Lua filter may run. A route's settings, `own`, can replace the default one.
/// If the route is not known, it may choose any.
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
        // A dump lists them in any order.
        scripts.extend(BTreeMap::from_iter(named).into_values().filter_map(read));
    }
    scripts
}

/// What a script gets from its route with `filterContext()` and `metadata()`.
fn script_parameters(
    filter: &Filter<'_>,
    route: Option<&Route<'_>>,
    own: Option<&Node<'_>>,
) -> Vec<Value> {
    let context = own.and_then(|own| own.get("filter_context"));
    let all_metadata = route.map(|route| route.node.entries("metadata.filter_metadata"));
    let all_metadata = BTreeMap::from_iter(all_metadata.unwrap_or_default());
    let metadata = all_metadata.get(filter.name()).or(all_metadata.get("envoy.filters.http.lua"));
    context.iter().chain(metadata).map(|values| decimals_as_strings(values.value())).collect()
}

/// `value` with each decimal as a string, which is how Envoy reads one in YAML. A whole
/// decimal stays a number, so it equals neither `2` nor `"2.0"`: a script prints JSON's `2.0`
/// as `2`.
fn decimals_as_strings(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.as_f64().is_some_and(|float| float.fract() != 0.0) => {
            number.to_string().into()
        }
        Value::Array(items) => items.iter().map(decimals_as_strings).collect(),
        Value::Object(fields) => {
            fields.iter().map(|(name, field)| (name.clone(), decimals_as_strings(field))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Whether a result of [`decimals_as_strings`] has a decimal left. Only whole ones remain there.
fn has_whole_decimal(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(items) => items.iter().any(has_whole_decimal),
        Value::Object(fields) => fields.values().any(has_whole_decimal),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

/// The strings within `value` that have the header's name.
fn mentions<'a>(value: &'a Value, header: &str) -> BTreeSet<&'a str> {
    let mut texts = Vec::new();
    collect(value, &mut texts);
    texts.into_iter().filter(|text| names(text, header)).collect()
}

/// Whether Lua code calls one of [`LOADS`], or hands it on, as in `pcall(require, name)`.
/// A word such as `payload(` or `required` is no such call.
fn calls_loader(code: &str) -> bool {
    LOADS.iter().flat_map(|function| code.match_indices(function)).any(|(at, function)| {
        let (before, after) = (&code[..at], &code[at + function.len()..]);
        let is_in_word = |sign: char| sign.is_alphanumeric() || sign == '_';
        let is_word = !before.ends_with(is_in_word) && !after.starts_with(is_in_word);

        let after = after.trim_start();
        let is_called = after.starts_with(['(', '"', '\'', '[']);
        let is_passed = before.trim_end().ends_with('(') && after.starts_with([',', ')']);
        let is_assigned = before.trim_end().ends_with('=');
        is_word && (is_called || is_passed || is_assigned)
    })
}
