//! Whether a request may have had an effect if it was answered inside Envoy, before the router sent
//! it to the service.
//!
//! Envoy's own rejections do no work. But a filter that runs your code, such as Lua, Wasm or
//! `ext_proc`, can call the service itself and then respond. Such filters choose their own
//! `%RESPONSE_CODE_DETAILS%`, so everything that is not listed here may have done the work.
//!
//! The names are those of Envoy 1.40: see "Response Code Details" in its manual, and the calls of
//! `sendLocalReply` in `source/extensions/filters/http`.

use super::{Origin, local_text};

/// Prefixes of `%RESPONSE_CODE_DETAILS%` for Envoy's own rejections.
const REJECTIONS: &[&str] = &[
    // The route leads to no service.
    "route_not_found",
    "route_configuration_not_found",
    "filter_chain_not_found",
    "cluster_not_found",
    "no_cluster",
    "no_healthy_upstream",
    "maintenance_mode",
    "direct_response",
    "cors_response",
    "health_check_",
    "dns_resolution_failure",
    "dns_cache_overflow",
    // Envoy cannot read or forward the request.
    "http.",
    "http1.",
    "http2.",
    "http3.",
    "uhv.",
    "low_version",
    "upgrade_failed",
    "missing_host_header",
    "missing_path_rejected",
    "invalid_path",
    "absolute_path_rejected",
    "path_normalization_failed",
    "query_missing_content_type",
    "rejecting_because_detection_failed",
    "request_headers_failed_strict_check",
    "request_payload_too_large",
    "filter_removed_required_request_headers",
    "early_grpc_json_",
    "grpc_json_transcode_failure",
    "failed_to_inject_credential",
    // The client has no permission.
    "rbac_access_denied",
    "ext_authz_",
    "jwt_authn_access_denied",
    "csrf_origin_mismatch",
    "oauth.",
    "missing_api_key",
    "unknown_api_key",
    "client_not_allowed",
    "no_credential_for_basic_auth",
    "invalid_scheme_for_basic_auth",
    "invalid_format_for_basic_auth",
    "invalid_credential_for_basic_auth",
    // Envoy rejected the request because of a limit, such as a rate or concurrency limit.
    "local_rate_limited",
    "request_rate_limited",
    "rate_limited_by_quota",
    "rate_limiter_error",
    "denied_by_admission_control",
    "reached_concurrency_limit",
    "dynamic_forward_proxy_pending_request_overflow",
    "overload",
    "drop_overload",
    "unconditional_drop_overload",
    "fault_filter_abort",
];

/// Prefixes of `%RESPONSE_CODE_DETAILS%` if Envoy gave up on the request. Another filter's own call
/// to the service may still be running.
///
/// A client's reset of an HTTP/2 or HTTP/3 stream needs no prefix: without a status, its outcome is
/// always unknown.
const INTERRUPTIONS: &[&str] = &[
    "stream_idle_timeout",
    "request_overall_timeout",
    "max_duration_timeout",
    "duration_timeout",
    "downstream_",
    "response_payload_too_large",
    "wasm_fail_stream",
];

/// Whether Envoy's response code `details` say that the client has closed its connection or reset
/// its stream. Only the client-side codec sets details that start with `http2.` or `http3.`
/// (`ActiveStream::onResetStream`).
#[must_use]
pub fn is_ended_by_client(details: &[u8]) -> bool {
    ["downstream_", "http2.", "http3."].iter().any(|start| details.starts_with(start.as_bytes()))
}

/// Whether Envoy itself or a filter sent a local reply, judged by its `status` and response code
/// `details`. Envoy's rejection is `NeverSent`, and its interruption is `Unknown`.
pub(super) fn origin(status: u16, details: &[u8]) -> Origin {
    let is_in = |list: &[&str]| list.iter().any(|name| details.starts_with(name.as_bytes()));
    // A 2xx from `ext_authz` may have done the work: that service runs your code, and Envoy reports
    // its 201 as a denial.
    let is_authorizers_success = details == b"ext_authz_denied" && status < 300;
    if (is_in(REJECTIONS) && !is_authorizers_success) || is_processor_unreached(details) {
        Origin::NeverSent
    } else if is_in(INTERRUPTIONS) {
        Origin::Unknown
    } else {
        Origin::Filter(status)
    }
}

/// Whether `ext_proc` could not connect to its processor. Its details then have Envoy's own text
/// for that, as the message of gRPC's `UNAVAILABLE` (`Filter::onGrpcError` in `ext_proc.cc`).
fn is_processor_unreached(details: &[u8]) -> bool {
    // 14 is the number of `UNAVAILABLE`.
    let Some(rest) = details.strip_prefix(b"ext_proc_error_gRPC_error_14{") else { return false };
    let Some(message) = rest.strip_suffix(b"}") else { return false };

    // Details have `_` for spaces. Restore the text, and judge it like the body of Envoy's own 503.
    let text: Vec<u8> =
        message.iter().map(|byte| if *byte == b'_' { b' ' } else { *byte }).collect();
    local_text(503, &text) == Origin::NeverSent
}
