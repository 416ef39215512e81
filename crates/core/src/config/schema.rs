//! The constraints in the JSON Schema of the filter's configuration that its Rust types cannot
//! express.
//!
//! The types here only describe fields in that schema. The functions return lists of alternatives,
//! of which an object must fit one.

#![expect(dead_code, reason = "the kinds of text are only described, never made")]

use schemars::JsonSchema;
use serde_json::{Map, Value, json};

use crate::bounds::{
    NAME_BYTES_MAX, PARTS_MAX, PATH_BYTES_MAX, PATTERN_BYTES_MAX, STATUS_MAX, STATUS_MIN,
};

/// Printable ASCII without spaces.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct Name(
    #[schemars(length(min = 1, max = NAME_BYTES_MAX), regex(pattern = "^[!-~]+$"))] String,
);

/// One part, or a list of parts.
#[derive(JsonSchema)]
#[schemars(inline, untagged)]
pub(super) enum OneOrMoreParts {
    One(Name),
    List(#[schemars(length(min = 1, max = PARTS_MAX))] Vec<Name>),
}

/// The name of a header (RFC 9110 §5.1).
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct Header(
    #[schemars(
        length(min = 1, max = NAME_BYTES_MAX),
        regex(pattern = "^[0-9A-Za-z!#$%&'*+.^_`|~-]+$")
    )]
    String,
);

/// The name of a header, `header:NAME` or `cookie:NAME`.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct HeaderOrCookie(
    #[schemars(regex(
        pattern = "^((header:)?[0-9A-Za-z!#$%&'*+.^_`|~-]{1,128}|cookie:[!-~]{1,128})$"
    ))]
    String,
);

/// An object of parts, all of which must fit.
#[derive(JsonSchema)]
#[schemars(inline, extend(
    "minProperties" = 1,
    "maxProperties" = PARTS_MAX,
    "propertyNames" = { "pattern": "^(status|(header|cookie|query|path|body):[!-~]+)$" }
))]
pub(super) struct Condition(Map<String, Value>);

/// A status, or a condition on a response.
#[derive(JsonSchema)]
#[schemars(inline, untagged)]
pub(super) enum StatusOrCondition {
    Status(#[schemars(range(min = STATUS_MIN, max = STATUS_MAX))] u16),
    Condition(Condition),
}

/// A method in capitals.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct Method(
    #[schemars(
        regex(pattern = "^[A-Z-]+$"),
        extend("not" = { "enum": ["CONNECT", "OPTIONS", "TRACE"] })
    )]
    String,
);

/// A path without a query.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct Path(
    #[schemars(length(max = PATH_BYTES_MAX), regex(pattern = "^/[^?#]*$"))] String,
);

/// A regular expression.
#[derive(JsonSchema)]
#[schemars(inline)]
pub(super) struct Pattern(#[schemars(length(min = 1, max = PATTERN_BYTES_MAX))] String);

/// The schema constraint that `match` sets at most one of its path fields.
pub(super) fn at_most_one_path() -> Value {
    let fields = ["path_prefix", "path_exact", "path_regex"];
    let one = fields.iter().map(|field| only(field, &fields));
    one.chain([json!({ "properties": absent(&fields) })]).collect()
}

/// The schema constraint that `client` sets exactly one source for the client's name.
pub(super) fn one_name() -> Value {
    let fields = ["header", "jwt_claim", "uri_san", "path", "fixed"];
    fields.iter().map(|field| only(field, &fields)).collect()
}

/// The schema constraint that `on_conflict` sets exactly one of `reject` and `wait`.
pub(super) fn one_answer() -> Value {
    let fields = ["reject", "wait"];
    fields.iter().map(|field| only(field, &fields)).collect()
}

/// The schema constraint that `execute` is either attached, or detached with one of `cluster` and `direct`.
pub(super) fn one_way() -> Value {
    let mode = |mode| json!({ "properties": { "mode": { "const": mode } } });
    let ways = ["cluster", "direct"];
    let direct = json!({ "cluster": nothing(), "direct": { "enum": [null, true] } });
    let nowhere = absent(&["cluster", "direct", "timeout_ms", "listen_ms"]);
    json!([
        { "allOf": [mode("detached"), only("cluster", &ways)] },
        { "allOf": [mode("detached"), { "properties": direct }] },
        { "allOf": [mode("attached"), { "required": ["mode"], "properties": nowhere }] },
    ])
}

/// A schema that requires `field`, and forbids the other `fields`.
fn only(field: &str, fields: &[&str]) -> Value {
    let others: Vec<_> = fields.iter().copied().filter(|other| *other != field).collect();
    let mut properties = absent(&others);
    properties.insert(field.to_owned(), json!({ "not": nothing() }));
    json!({ "required": [field], "properties": properties })
}

/// Each of `fields` is missing, `null` or `false`.
fn absent(fields: &[&str]) -> Map<String, Value> {
    fields.iter().map(|field| ((*field).to_owned(), nothing())).collect()
}

/// The schema of a field that is not set.
fn nothing() -> Value {
    json!({ "enum": [null, false] })
}
