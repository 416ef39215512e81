//! `envoy-config --into`: gives the internal listener a copy of each access log that reports on the
//! upstream.
//!
//! Only that listener knows the host and the flags of a call. It cannot hand them to the client's
//! line, because a call to a frozen host ends after that line is written. So each call gets a line
//! of its own, in the user's format. That line has no method, path, status or size, so that nobody
//! counts it as a second payment.
//!
//! The internal listener is the generated one through which the filter *calls* the upstream. A
//! *command* is one of Envoy's operators in a format, such as `%DURATION%`.

use serde_json::{Value, json};

use crate::execution::{Command, Source, commands_within, replace_commands};
use crate::node::{Node, lower_camel};
use crate::read::Manager;

/// What Envoy writes if a log has no format.
const DEFAULT_FORMAT: &str = "[%START_TIME%] \"%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% \
                              %PROTOCOL%\" %RESPONSE_CODE% %RESPONSE_FLAGS% %BYTES_RECEIVED% \
                              %BYTES_SENT% %DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% \
                              \"%REQ(X-FORWARDED-FOR)%\" \"%REQ(USER-AGENT)%\" \
                              \"%REQ(X-REQUEST-ID)%\" \"%REQ(:AUTHORITY)%\" \
                              \"%UPSTREAM_HOST%\"\n";

/// The fields that only the line of a call has.
const ADDED: [(&str, &str); 2] =
    [("latchkey_call", "%REQ(X-REQUEST-ID)%"), ("latchkey_call_code", "%RESPONSE_CODE%")];

/// A command without a value. Envoy writes `-`, `null` or nothing, as the log's settings say.
const EMPTY: &str = "%FILTER_STATE(none)%";

/// Where we write [`DEFAULT_FORMAT`] into a log that has no format.
const INLINE_FORMAT: &str = "log_format.text_format_source.inline_string";

/// Where loggers have a format of text or JSON.
const FORMATS: [&str; 7] = [
    INLINE_FORMAT,
    "log_format.text_format",
    "log_format.json_format",
    "format",
    "json_format",
    "typed_json_format",
    "record",
];

/// A copy of each log of the manager that needs one.
pub(super) fn copies(manager: &Manager<'_>) -> Vec<Value> {
    let logs = manager.node.items_if_list("access_log").into_iter();
    logs.filter_map(|log| copy(log.value())).collect()
}

/// The log for the internal listener. `None` if it needs no copy, or if we cannot change its
/// format, as for the gRPC service or a format in another file.
fn copy(log: &Value) -> Option<Value> {
    let mut copy = log.clone();
    let log = Node::root(log);
    let kind = log.get("typed_config")?.kind()?;
    let config = log.typed_config()?;
    let settings = field(&mut copy, config.path())?;

    let mut format_path =
        FORMATS.into_iter().find(|path| config.at(path).is_some_and(|format| format.value() != ""));
    let has_default_format =
        matches!(kind, "FileAccessLog" | "StdoutAccessLog" | "StderrAccessLog")
            && format_path.is_none()
            && config.get("log_format").is_none();
    if has_default_format {
        settings.as_object_mut()?.remove("format");
        *field(settings, INLINE_FORMAT)? = DEFAULT_FORMAT.into();
        format_path = Some(INLINE_FORMAT);
    }

    if !needs_copy(&log, settings) {
        return None;
    }

    if kind == "OpenTelemetryAccessLogConfig" {
        fit_open_telemetry(settings)?;
    } else {
        let format = field(settings, format_path?)?;
        let is_json = format.is_object();
        mask(format, is_json);
        add_fields(format)?;
    }
    Some(copy)
}

/// Whether a log with these `settings` prints what the router knows, or filters by response flags.
fn needs_copy(log: &Node<'_>, settings: &Value) -> bool {
    let filter = log.get("filter").map(|filter| filter.value().to_string()).unwrap_or_default();
    commands_within(settings).iter().any(needs_router) || filter.to_lowercase().contains("flag")
}

/// Masks the commands of an `OpenTelemetry` log, and appends [`ADDED`] to its attributes.
fn fit_open_telemetry(settings: &mut Value) -> Option<()> {
    // Its values are typed as strings, so "0" must not become a number.
    let is_json = false;
    mask(settings, is_json);
    let attributes = field(settings, "attributes.values")?;
    let added = ADDED.map(|(key, value)| json!({ "key": key, "value": { "string_value": value } }));
    *attributes = attributes.as_array().into_iter().flatten().cloned().chain(added).collect();
    Some(())
}

/// A nested field in either spelling. A missing field is created.
fn field<'v>(mut value: &'v mut Value, path: &str) -> Option<&'v mut Value> {
    for name in path.split('.') {
        if value.is_null() {
            *value = json!({});
        }
        let camel = lower_camel(name);
        let name = if value.get(&camel).is_some() { &camel } else { name };
        value = value.as_object_mut()?.entry(name).or_insert(Value::Null);
    }
    Some(value)
}

/// Whether the client's line lacks this value if the filter calls the service.
fn needs_router(command: &Command<'_>) -> bool {
    match command.name {
        // The client's route gives the cluster.
        "UPSTREAM_CLUSTER" | "UPSTREAM_CLUSTER_RAW" => false,
        "COMMON_DURATION" | "REQUEST_TX_DURATION" | "VIRTUAL_CLUSTER_NAME" => true,
        _ => {
            matches!(command.source(), Source::Execution | Source::Both)
                && mentions(command, &["upstream", "_flags", ".flags", "_duration"])
        }
    }
}

fn mentions(command: &Command<'_>, words: &[&str]) -> bool {
    let text = command.text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

/// What the line of a call has in place of a command. `None` keeps the command. Numbers stay
/// numbers, for the log's parser.
fn replacement(command: &Command<'_>) -> Option<&'static str> {
    const ABOUT_CALL: [&str; 7] = [
        "%start_time",
        "%emit_time",
        "%duration",
        "%protocol",
        "%route_name",
        "%trace_id",
        "%stream_id",
    ];
    const NUMBERS: [&str; 7] = [
        "%response_code%",
        ":status",
        "bytes",
        "connection_id%",
        "_duration%",
        "local_port%",
        "remote_port%",
    ];

    if mentions(command, &[":method"]) {
        return Some("LATCHKEY");
    }
    if needs_router(command) {
        return None;
    }
    if mentions(command, &NUMBERS) {
        return Some("0");
    }

    let is_about_call = match command.source() {
        Source::Process => true,
        Source::Request => !mentions(command, &["path"]),
        Source::Execution => !mentions(command, &["grpc_status"]),
        Source::Both => mentions(command, &["xds.cluster"]),
        Source::FirstListener => mentions(command, &ABOUT_CALL),
    };
    if is_about_call { None } else { Some(EMPTY) }
}

/// Applies [`replacement`] to each command. In a JSON format, a lone "0" becomes the number 0.
fn mask(format: &mut Value, is_json: bool) {
    match format {
        Value::String(text) => {
            let masked = replace_commands(text, |command| replacement(&command).map(str::to_owned));
            *format =
                if is_json && masked == "0" && *text != masked { 0.into() } else { masked.into() };
        }
        Value::Array(items) => items.iter_mut().for_each(|item| mask(item, is_json)),
        Value::Object(fields) => fields.values_mut().for_each(|field| mask(field, is_json)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Appends the [`ADDED`] fields to a JSON or text format, with the separator that it already uses.
/// `None` if the format is neither.
fn add_fields(format: &mut Value) -> Option<()> {
    for (name, command) in ADDED {
        let Value::String(text) = format else {
            *field(format, name)? = command.into();
            continue;
        };
        let line = text.trim_end();
        let end = line.len();
        // Some text formats spell out JSON, or have columns.
        if line.ends_with('}') && line.replace(' ', "").contains("\":") {
            text.insert_str(end - 1, &format!(",\"{name}\":\"{command}\""));
        } else {
            let unquoted = line.replace('"', "");
            let separator = ['\t', ',', ';', '|']
                .into_iter()
                .find(|mark| unquoted.contains(&format!("%{mark}%")));
            text.insert_str(end, &format!("{}{name}={command}", separator.unwrap_or(' ')));
        }
    }
    Some(())
}
