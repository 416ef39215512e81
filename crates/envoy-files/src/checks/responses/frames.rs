//! `latchkey check`: whether a burst of large responses reaches a slow HTTP/2 client.
//!
//! Envoy closes a connection that has too many frames waiting to be sent (`ProtocolConstraints` in
//! its HTTP/2 codec). It normally avoids that by reading more slowly from the service. But the
//! filter hands over each response whole, so Envoy at once queues all that the client's flow-control
//! window allows. If the connection closes, the client loses responses of requests that have run.
//!
//! A low `max_concurrent_streams` would also help, but small payments would then wait for each other.

use latchkey_core::config::{Config, Execute};

use crate::checks::{Case, Findings, Lint};
use crate::read::Manager;

pub(crate) const FRAMES: &str = "http2_protocol_options.max_outbound_frames";

/// Envoy's default for [`FRAMES`].
pub(crate) const FRAMES_DEFAULT: u64 = 10_000;

/// Fills a connection's window of 1 GiB, as Go's client has it, with some frames to spare for each
/// of Envoy's 1,024 streams. Floods of control frames, such as pings, keep their own limit.
pub(crate) const FRAMES_FOR_WINDOW: u64 = 70_000;

const FRAME_BYTES: u64 = 16 * 1024;

/// A response's headers, and what a client's window splits off.
const SPARE_FRAMES: u64 = 4;

/// Envoy's limit for the response to a filter's call.
const CALL_RESPONSE_BYTES_MAX: u64 = 32 * 1024 * 1024;

pub(in crate::checks) fn check(case: &Case<'_>, found: &mut Findings) {
    let manager = case.guard.manager;
    let Some(needed) = missing_frames(manager, case.config) else { return };

    let allowed = manager.node.number(FRAMES).unwrap_or(FRAMES_DEFAULT);
    let megabytes = allowed * FRAME_BYTES / 1_000_000;
    let what = format!(
        "Envoy closes an HTTP/2 connection on which about {megabytes} MB of responses wait \
         ({allowed} frames)"
    );
    let instead = format!("http2_protocol_options: {{ max_outbound_frames: {needed} }}");
    found.add(Lint::FrameLimitTooLow, case.place(&manager.node.path_of(FRAMES)), what, instead);
}

/// The limit of frames that the rules' responses need, if `manager` has a lower one.
pub(crate) fn missing_frames(manager: &Manager<'_>, config: &Config) -> Option<u64> {
    if matches!(manager.node.text("codec_type"), Some("HTTP1" | "HTTP3")) {
        return None;
    }

    let mut needed = FRAMES_FOR_WINDOW;
    if let Some(streams) = manager.node.number("http2_protocol_options.max_concurrent_streams") {
        let per_stream = largest_whole_response(config).div_ceil(FRAME_BYTES) + SPARE_FRAMES;
        needed = needed.min(streams.saturating_mul(per_stream));
    }
    (manager.node.number(FRAMES).unwrap_or(FRAMES_DEFAULT) < needed).then_some(needed)
}

/// In bytes. Under an attached rule, Envoy streams a response that is too large to store.
fn largest_whole_response(config: &Config) -> u64 {
    let sizes = config.rules.iter().map(|rule| match rule.execute {
        Execute::Attached => rule.store.response_body_max_bytes.into(),
        Execute::Detached { .. } => CALL_RESPONSE_BYTES_MAX,
    });
    sizes.max().unwrap_or_default()
}
