//! Checks the headers of a response that an operator supplies as a key's result. The gateway
//! replays that response to the client's retries.
//!
//! The response comes from your own address, so browsers and proxies obey it. It may describe the
//! result, also with your API's own headers. It must not set cookies, grant access, run scripts or
//! lead to another host.
//!
//! For the security headers of browsers, see <https://owasp.org/www-project-secure-headers/>.

use latchkey_api::keys::HeaderLine;
use latchkey_core::http::classify::{OUTCOME_HEADER, Word};
use latchkey_core::http::syntax::is_valid;
use latchkey_core::request::headers::{is_ours_in_responses, stored};

/// Headers that give orders, and what they do. A final `-` stands for all names that begin like
/// this.
const FORBIDDEN: [(&str, &[&str]); 6] = [
    (
        "it changes the client's session",
        &["set-cookie", "set-cookie2", "set-login", "clear-site-data"],
    ),
    (
        "it grants access to other sites",
        &["access-control-", "cross-origin-", "timing-allow-origin", "service-worker-allowed"],
    ),
    (
        "it changes how browsers treat your site",
        &[
            "content-security-policy",
            "content-security-policy-report-only",
            "expect-ct",
            "public-key-pins",
            "public-key-pins-report-only",
            "strict-transport-security",
            "use-as-dictionary",
        ],
    ),
    (
        "it makes browsers load or send something",
        &[
            "alt-svc",
            "content-disposition",
            "hx-",
            "nel",
            "refresh",
            "report-to",
            "reporting-endpoints",
            "speculation-rules",
        ],
    ),
    (
        "proxies obey it",
        &[
            "surrogate-control",
            "x-accel-",
            "x-envoy-",
            "x-lighttpd-send-file",
            "x-reproxy-url",
            "x-sendfile",
            "x-sendfile2",
        ],
    ),
    (
        "the gateway decides how the response is sent",
        &[
            "connection",
            "content-encoding",
            "content-length",
            "http2-settings",
            "keep-alive",
            "proxy-",
            "te",
            "trailer",
            "transfer-encoding",
            "upgrade",
        ],
    ),
];

/// Headers that gateways do not store only because they describe one moment or one trace. An
/// operator may supply these. The other headers that gateways do not store have credentials.
const MOMENTARY: [&str; 16] = [
    "age",
    "b3",
    "baggage",
    "ratelimit",
    "ratelimit-",
    "server",
    "server-timing",
    "traceparent",
    "traceresponse",
    "tracestate",
    "via",
    "x-amzn-trace-id",
    "x-b3-",
    "x-cloud-trace-context",
    "x-ratelimit-",
    "x-request-id",
];

/// How the media types end that browsers do not run.
const DATA_TYPES: [&str; 18] = [
    "json",
    "/jsonl",
    "/json-seq",
    "/xml",
    "+xml",
    "/plain",
    "/csv",
    "/tab-separated-values",
    "/x-www-form-urlencoded",
    "/octet-stream",
    "/jose",
    "/jwt",
    "cbor",
    "msgpack",
    "protobuf",
    "/yaml",
    "/x-yaml",
    "+yaml",
];

/// Says why an operator cannot supply `line`, and what to do.
pub(super) fn check(line @ HeaderLine { name, value }: &HeaderLine) -> Result<(), String> {
    // An empty value is valid, so this checks the name alone.
    if !is_valid(name, b"") {
        return Err(format!(
            "{name:?} is not a header's name in lower case. Write it like x-message-id."
        ));
    }
    if !is_valid(name, value.as_bytes()) {
        return Err(format!("{name} has a control character. Remove it."));
    }

    // Some proxies and frameworks read `_` as `-`.
    let plain_name = name.replace('_', "-");
    // This header of ours says what the response means, if its status does not.
    if plain_name == OUTCOME_HEADER {
        let is_final_outcome = Word::read(value.as_bytes()).is_some_and(Word::is_final);
        if name == OUTCOME_HEADER && is_final_outcome {
            return Ok(());
        }
        return Err(format!(
            "{name:?} must be {OUTCOME_HEADER} with `succeeded`, `pending`, `declined` or `final`."
        ));
    }

    if let Some(why) = why_forbidden(&plain_name) {
        return Err(format!(
            "{name:?} cannot be supplied, because {why}. Leave it out. If the client needs its \
             value, put that into the body."
        ));
    }
    if addresses(&plain_name, value).into_iter().any(may_leave_host) {
        return Err(format!(
            "{name} could lead the client to another host. Use a path on the same host, such as \
             /messages/17."
        ));
    }
    if plain_name == "content-type" && !is_data(line) {
        return Err(format!(
            "{value:?} is not a type for data. Use JSON, XML, CSV, a form or text/plain."
        ));
    }
    Ok(())
}

fn why_forbidden(name: &str) -> Option<&'static str> {
    let are_cookies_stored = false;
    if let Some((why, _)) = FORBIDDEN.iter().find(|(_, patterns)| is_among(name, patterns)) {
        Some(why)
    } else if is_ours_in_responses(name) {
        Some("only the gateway sets it")
    } else if !stored(name, are_cookies_stored) && !is_among(name, &MOMENTARY) {
        Some("it gives the client credentials, or asks for them")
    } else {
        None
    }
}

fn is_among(name: &str, patterns: &[&str]) -> bool {
    patterns
        .iter()
        .any(|pattern| name == *pattern || (pattern.ends_with('-') && name.starts_with(pattern)))
}

/// The addresses in a header that clients follow. Client libraries also follow names such as
/// `operation-location`.
fn addresses<'a>(name: &str, value: &'a str) -> Vec<&'a str> {
    if name == "link" {
        // Each target stands between `<` and `>` (RFC 8288 §3).
        value.split('<').skip(1).map(|rest| rest.split('>').next().unwrap_or(rest)).collect()
    } else if name == "location" || name.ends_with("-location") || name.contains("redirect") {
        vec![value]
    } else {
        Vec::new()
    }
}

/// Whether a browser could read `address` as one on another host. Browsers trim spaces, read a
/// backslash as a slash, and drop tabs (WHATWG URL, "URL parsing").
fn may_leave_host(address: &str) -> bool {
    let first_segment = address.split(['/', '?', '#']).next().unwrap_or_default();
    let has_scheme = first_segment.contains(':');
    has_scheme || address.trim_start().starts_with("//") || address.contains(['\\', '\t'])
}

/// Whether this `Content-Type` names data, and nothing that a browser would run.
fn is_data(line: &HeaderLine) -> bool {
    let kind = media_type(line);
    // Of several types, browsers take the last.
    DATA_TYPES.iter().any(|suffix| kind.ends_with(suffix))
        && !kind.contains("html")
        && !kind.contains("svg")
        && !line.value.contains(',')
}

pub(super) fn media_type(line: &HeaderLine) -> String {
    line.value.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}
