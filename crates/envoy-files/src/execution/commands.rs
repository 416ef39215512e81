//! Parses Envoy's command operators, such as `%REQ(x-user)%`, and says which listener can evaluate
//! each: the client's (the *first*), or the internal listener through which the filter sends the
//! request upstream.

use serde_json::Value;

use super::headers::is_forwarded;

/// Commands that read a request header, whose name is their argument.
const REQUEST_HEADER: [&str; 3] = ["REQ", "REQUEST_HEADER", "REQ_WITHOUT_QUERY"];

/// Commands that read the request as the router has changed it so far.
const REQUEST: [&str; 3] = ["PATH", "QUERY_PARAM", "QUERY_PARAMS"];

/// Commands that have the same value in every listener.
const PROCESS: [&str; 2] = ["HOSTNAME", "ENVIRONMENT"];

/// Prefixes of the commands that describe the call to the service (the *execution*).
const EXECUTION: [&str; 6] =
    ["UPSTREAM_", "RESP", "TRAILER", "GRPC_STATUS", "CLUSTER_METADATA", "ROUNDTRIP_DURATION"];

/// Words that refer to that call within an expression, or in the argument of `%METADATA%`.
const EXECUTION_ARGUMENTS: [&str; 6] =
    ["upstream", "response.", "xds.cluster", "CLUSTER:", "UPSTREAM_HOST:", "UPSTREAM_"];

/// Commands that mean the same in a listener with the same routes and our restoring filter.
const ALIKE: [&str; 14] = [
    "BYTES_RECEIVED",
    "COMMON_DURATION",
    "DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT",
    "DURATION",
    "DYNAMIC_METADATA",
    "EMIT_TIME",
    "REQUEST_DURATION",
    "ROUTE_NAME",
    "START_TIME",
    "START_TIME_LOCAL",
    "STREAM_ID",
    "TRACE_ID",
    "UNIQUE_ID",
    "VIRTUAL_CLUSTER_NAME",
];

/// Headers that the filter's call lacks, but that are the same there as in attached mode. The filter
/// replaces the first two in each mode, and the restoring filter brings the third back.
const ALIKE_HEADERS: [&str; 3] = ["accept-encoding", "idempotency-key", "x-envoy-internal"];

/// How the attributes begin by which an expression reads the connection, listener or filter state.
const CONNECTION_ATTRIBUTES: [&str; 7] = [
    "connection.",
    "source.",
    "destination.",
    "request.protocol",
    "filter_state",
    "xds.listener",
    "xds.filter_chain",
];

/// One command operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Command<'a> {
    /// All of it, with both `%`.
    pub(crate) text: &'a str,
    pub(crate) name: &'a str,
    /// What stands between its brackets.
    pub(crate) argument: &'a str,
}

/// Who knows the value of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// Every listener.
    Process,
    /// Every listener that has the request.
    Request,
    /// Only the listener that calls the service.
    Execution,
    /// Only the listener that the client is connected to.
    FirstListener,
    /// An expression that may need both the client's listener and the one that calls the service.
    Both,
}

impl Command<'_> {
    /// Which listener knows the value. An unknown command counts as the first listener's, as nearly
    /// all are.
    pub(crate) fn source(&self) -> Source {
        let names_execution =
            || EXECUTION_ARGUMENTS.iter().any(|word| self.argument.contains(word));
        match self.name {
            name if REQUEST_HEADER.contains(&name) => {
                // The router sets `x-envoy-original-path` when it rewrites the path.
                let is_there =
                    |name: &str| is_forwarded(name) || name.starts_with("x-envoy-original-");
                let headers = self.argument.to_ascii_lowercase();
                // `%REQ(a?b)%` falls back to the header `b`, so both must reach the other listener.
                if headers.split('?').all(is_there) {
                    Source::Request
                } else {
                    Source::FirstListener
                }
            }
            name if REQUEST.contains(&name) => Source::Request,
            name if PROCESS.contains(&name) => Source::Process,
            name if EXECUTION.iter().any(|prefix| name.starts_with(prefix)) => Source::Execution,
            "METADATA" if names_execution() => Source::Execution,
            "CEL" | "TYPED_CEL" | "COALESCE" if names_execution() => Source::Both,
            _ => Source::FirstListener,
        }
    }

    /// Whether it may read the client's connection, its listener, its filter state, or a header that
    /// the filter's call lacks. An internal listener has none of these. An unknown command counts.
    pub(crate) fn reads_connection(&self) -> bool {
        let mentions = |words: &[&str]| words.iter().any(|word| self.argument.contains(word));
        let is_one_of =
            |headers: &[&str]| headers.iter().any(|name| self.argument.eq_ignore_ascii_case(name));
        match self.name {
            "METADATA" => self.argument.starts_with("LISTENER"),
            "CEL" | "TYPED_CEL" => mentions(&CONNECTION_ATTRIBUTES),
            name if ALIKE.contains(&name) => false,
            name if REQUEST_HEADER.contains(&name) && is_one_of(&ALIKE_HEADERS) => false,
            _ => self.needs_first_listener(),
        }
    }

    /// Whether an internal listener would get another value.
    pub(crate) fn needs_first_listener(&self) -> bool {
        matches!(self.source(), Source::FirstListener | Source::Both)
    }
}

/// The commands in a format string.
pub(crate) fn commands(format: &str) -> Vec<Command<'_>> {
    let mut all = Vec::new();
    replace_commands(format, |command| {
        all.push(command);
        None
    });
    all
}

/// The commands in all strings of a value.
pub(crate) fn commands_within(value: &Value) -> Vec<Command<'_>> {
    match value {
        Value::String(text) => commands(text),
        Value::Array(items) => items.iter().flat_map(commands_within).collect(),
        Value::Object(fields) => fields.values().flat_map(commands_within).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

/// Returns `format`, with each command replaced by what `replacement` returns for it. `None` keeps
/// the command.
pub(crate) fn replace_commands<'a>(
    format: &'a str,
    mut replacement: impl FnMut(Command<'a>) -> Option<String>,
) -> String {
    let mut replaced = String::new();
    let mut rest = format;
    while let Some(offset) = rest.find('%') {
        replaced += &rest[..offset];
        rest = &rest[offset..];
        let length = if let Some(command) = first_command(rest) {
            replaced += replacement(command).as_deref().unwrap_or(command.text);
            command.text.len()
        } else {
            // `%%` is a percent sign.
            let length = if rest.starts_with("%%") { 2 } else { 1 };
            replaced += &rest[..length];
            length
        };
        rest = &rest[length..];
    }
    replaced + rest
}

/// Reads `%NAME(argument):length%`. As in Envoy, the first bracket that can end the argument does.
fn first_command(text: &str) -> Option<Command<'_>> {
    let is_in_name = |character: char| {
        character.is_ascii_uppercase() || character.is_ascii_digit() || character == '_'
    };
    let after_name = text.strip_prefix('%')?.trim_start_matches(is_in_name);
    let name = &text[1..text.len() - after_name.len()];

    let (argument, rest) = match after_name.strip_prefix('(') {
        Some(inside) => split_argument(inside)?,
        None => ("", after_end(after_name)?),
    };

    if name.is_empty() {
        return None;
    }
    Some(Command { text: &text[..text.len() - rest.len()], name, argument })
}

/// Splits the text after a command's `(` into the argument, and what follows the command.
fn split_argument(text: &str) -> Option<(&str, &str)> {
    for (offset, _) in text.match_indices(')') {
        if let Some(rest) = after_end(&text[offset + 1..]) {
            return Some((&text[..offset], rest));
        }
    }
    None
}

/// What follows an optional `:length` and the closing `%`.
fn after_end(text: &str) -> Option<&str> {
    let after_length = match text.strip_prefix(':') {
        Some(length) => length.trim_start_matches(|character: char| character.is_ascii_digit()),
        None => text,
    };
    after_length.strip_prefix('%')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_commands_between_text_and_percent_signs() {
        let format = "100%% of %REQ(a):4%, %%NOT%% %START_TIME(%s.%3f)%%CEL(size(x) > 1)% 5%";
        let found: Vec<_> = commands(format).iter().map(|it| (it.name, it.argument)).collect();
        assert_eq!(found, [("REQ", "a"), ("START_TIME", "%s.%3f"), ("CEL", "size(x) > 1")]);
        assert_eq!(replace_commands(format, |_| None), format);
    }

    #[test]
    fn unknown_commands_and_removed_headers_need_the_first_listener() {
        let format = "%NEW% %REQ(Idempotency-Key)% %REQ(x-a?:PATH)% %UPSTREAM_HOST%";
        let sources: Vec<_> = commands(format).iter().map(Command::source).collect();
        let first = Source::FirstListener;
        assert_eq!(sources, [first, first, Source::Request, Source::Execution]);
    }
}
