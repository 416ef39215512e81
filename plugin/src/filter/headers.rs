//! Sets Latchkey's headers on the requests and responses that Envoy's router carries.

use latchkey_core::config::Config;
use latchkey_core::http::hint::Hint;
use latchkey_core::request::headers::{EXPOSE, RETRY_CONTROLS, SENT_ONCE, ours};

use super::host::{Host, Map};

/// The optional marks on the upstream's own response.
#[derive(Clone, Copy)]
pub(super) struct FreshMarks {
    /// Whether the client gets the response before it is stored.
    pub(super) unstored: bool,
    /// Whether to expose Latchkey's headers to cross-origin scripts (CORS).
    pub(super) expose: bool,
}

/// Disables Envoy's retries for the active stream's request, so that the router sends it at most
/// once.
pub(super) fn disable_retries(host: &dyn Host) {
    for name in RETRY_CONTROLS {
        host.remove_header(Map::RequestHeaders, name);
    }
    let (name, value) = SENT_ONCE;
    host.set_header(Map::RequestHeaders, name, value.as_bytes());
}

/// Sets Latchkey's headers on the upstream's own response, as opposed to a replay.
pub(super) fn mark_fresh(host: &dyn Host, config: &Config, marks: FreshMarks) {
    if config.mark_first_responses {
        host.set_header(Map::ResponseHeaders, ours::REPLAYED, b"false");
    }
    if marks.unstored {
        host.set_header(Map::ResponseHeaders, ours::STATUS, b"unstored");
    }
    if marks.expose {
        let (expose_name, expose_value) = EXPOSE;
        host.add_header(Map::ResponseHeaders, expose_name, expose_value.as_bytes());
    }
}

/// Sets the response headers that tell the client whether to retry.
pub(super) fn set_hint(host: &dyn Host, hint: Option<Hint>) {
    let Some(hint) = hint else { return };
    for (name, value) in hint.headers() {
        host.set_header(Map::ResponseHeaders, &name, &value);
    }
}
