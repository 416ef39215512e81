//! Names a request for people, so that all requests for one purpose have one name: `POST /orders/{id}/pay`.

use latchkey_core::request::misses::is_words;

use crate::har::Exchange;
use crate::parts::{Parts, has_any};
use crate::secrets::{Secrets, printable};

/// The parameters and fields by which frameworks choose an action, if the path does not.
const SELECTORS: [&str; 22] = [
    "route",
    "rest_route",
    "r",
    "action",
    "act",
    "op",
    "operation",
    "cmd",
    "command",
    "do",
    "task",
    "step",
    "page",
    "main_page",
    "view",
    "controller",
    "module",
    "dispatch",
    "fnc",
    "wc-ajax",
    "wc-api",
    "intent",
];

/// A page with such a word in its name may pay, although it is a GET.
const PAYING_WORDS: [&str; 12] = [
    "pay", "confirm", "complete", "charge", "place", "capture", "purchase", "buy", "submit",
    "finish", "process", "return",
];

/// A request and its response, taken apart.
pub(crate) struct Call {
    /// The method, the path without its ids, and what else chooses the action.
    pub(crate) name: String,
    pub(crate) request: Parts,
    pub(crate) response: Parts,
    pub(crate) secrets: Secrets,
    /// The first field of a GraphQL mutation.
    pub(crate) mutation: Option<String>,
    pub(crate) could_pay: bool,
}

impl Call {
    pub(crate) fn of(exchange: &Exchange) -> Self {
        let (mut request, response) = (Parts::of_request(exchange), Parts::of_response(exchange));
        let secrets = Secrets::of([&request, &response]);
        let (path, ids) = template(exchange.path_and_query().0, &secrets);
        request.0.extend(ids);

        let selectors = |place: &str| {
            let values = SELECTORS
                .iter()
                .filter_map(|name| Some((name, request.get(&format!("{place}:{name}"))?)));
            let readable =
                values.filter(|(_, value)| reads_like_words(value) && !secrets.are_in(value));
            readable.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
        };
        let graphql =
            request.get("body:query").or(request.get("body:0.query")).and_then(graphql_operation);
        let rpc_method = request.get("body:jsonrpc").and(request.get("body:method"));
        let operation = match (graphql, rpc_method.or(request.get("body:operationName"))) {
            (Some((kind, field)), _) => format!("{kind} {field}"),
            (None, Some(name)) => name.to_owned(),
            (None, None) => selectors("body"),
        };
        let mut name = format!("{} {path}?{}", exchange.method, selectors("query"))
            .trim_end_matches('?')
            .to_owned();
        if !operation.is_empty() {
            name = format!("{name} ({})", secrets.shown(&operation));
        }

        let could_pay = match exchange.method.as_str() {
            "HEAD" | "OPTIONS" => false,
            "GET" if exchange.is_asset() || matches!(exchange.status, Some(304 | 404)) => false,
            "GET" if exchange.status.is_none() => has_any(&name, &PAYING_WORDS),
            "GET" => {
                !exchange.is_page()
                    || request.get("header:sec-fetch-dest") == Some("empty")
                    || has_any(&name, &PAYING_WORDS)
            }
            _ => !matches!(graphql, Some(("query", _))),
        };
        let mutation =
            graphql.filter(|(kind, _)| *kind == "mutation").map(|(_, field)| secrets.shown(field));
        Self { name: printable(&name), request, response, secrets, mutation, could_pay }
    }
}

/// The path as a rule's `paths` has it, and the part for each `{id}` in it.
pub(crate) fn template(path: &str, secrets: &Secrets) -> (String, Vec<(String, String)>) {
    let (mut segments, mut ids) = (Vec::new(), Vec::new());
    for segment in path.split('/').take(32) {
        // Java's servers append `;jsessionid=…`.
        let segment = segment.split(';').next().unwrap_or(segment);
        let is_version =
            matches!(segment.as_bytes(), [b'v', b'1'..=b'9', b'0'..=b'9'] | b"3ds" | b"3ds2");
        let is_long_action = segment.bytes().all(|byte| byte.is_ascii_alphabetic())
            && has_any(segment, &PAYING_WORDS);
        if (is_version || is_long_action || is_words(segment.as_bytes()))
            && !secrets.are_in(segment)
        {
            segments.push(segment.to_owned());
        } else {
            let name =
                if ids.is_empty() { "id".to_owned() } else { format!("id{}", ids.len() + 1) };
            segments.push(format!("{{{name}}}"));
            ids.push((format!("path:{name}"), segment.to_owned()));
        }
    }
    (segments.join("/"), ids)
}

/// Such as `checkout/confirm`, `CHARGE_FAILURE` or `Your card was declined.`
pub(crate) fn reads_like_words(text: &str) -> bool {
    let is_word = |word: &str| {
        let is_foreign =
            !word.is_ascii() && !word.contains(|character: char| character.is_ascii_digit());
        is_foreign
            || is_words(word.as_bytes())
            || word == word.to_ascii_uppercase()
                && is_words(word.to_ascii_lowercase().replace("3ds", "").as_bytes())
    };
    (1..=80).contains(&text.len()) && text.split(['/', ' ', '|', ',', ':', '!', '\'']).all(is_word)
}

/// `("mutation", "pay")` for `mutation Buy($id: ID!) { result: pay(id: $id) { state } }`.
fn graphql_operation(document: &str) -> Option<(&'static str, &str)> {
    let is_in_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let start_of = |keyword: &'static str| {
        let mut starts = document.match_indices(keyword).map(|(start, _)| start);
        Some((keyword, starts.find(|start| !document[..*start].ends_with(is_in_name))?))
    };
    let (kind, start) = match start_of("mutation") {
        None if document.trim_start().starts_with('{') => ("query", 0),
        mutation => mutation.or_else(|| start_of("query"))?,
    };
    let first = document[start..].split_once('{')?.1.split(['(', '{', '}']).next()?;
    Some((
        kind,
        first.rsplit(':').next()?.trim_start().split(|character| !is_in_name(character)).next()?,
    ))
}
