//! The defaults that a rule gets from its `profile`, for clients of a known API, and from its
//! `source`, a known sender of webhook events.
//!
//! They have the format of a rule, and the rule's own fields override them. They never change
//! `execute` or `on_ambiguous`, which decide about safety.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::senders::{Sender, Source};
use crate::bounds::EXECUTE_TIMEOUT_DEFAULT_MS;
use crate::http::classify::status::may_hide_success;
use crate::key::KEY_LENGTH_MAX_BYTES;
use crate::time::DAY_S;

/// How long the events of an unknown sender are kept.
const EVENTS_KEPT_DAYS: u64 = 7;

/// What the clients of a known API expect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Profile {
    /// Defaults for clients of Stripe's API, such as Stripe's libraries.
    Stripe,
    /// Defaults for clients of the Agentic Commerce Protocol.
    Acp,
    /// Defaults for clients of the Universal Commerce Protocol.
    Ucp,
    /// Defaults for an event sender that `source` does not list. Latchkey keeps events for 7 days.
    Events,
}

impl Profile {
    /// The headers that choose an account. Earlier releases put them into this profile's fingerprints.
    pub(super) const fn account_headers(self) -> &'static [&'static str] {
        match self {
            // docs.stripe.com/connect/authentication, and docs.stripe.com/context.
            Self::Stripe => &["stripe-account", "stripe-context"],
            Self::Acp | Self::Ucp | Self::Events => &[],
        }
    }

    /// The rule defaults that this API profile sets if the rule has no webhook `source`. Used to generate the docs.
    #[cfg(feature = "schema")]
    #[must_use]
    pub fn fields(self) -> Value {
        self.defaults(None)
    }

    pub(super) fn defaults(self, source: Option<Source>) -> Value {
        // Stripe limits only a key's length (API reference, "Idempotent requests"). The syntax
        // `opaque` keeps a key's quotes, so it would miss keys that were stored with their quotes
        // stripped. Keys are optional, because stripe-php sends none unless retries are on
        // (CurlClient.php).
        let stripe_key = json!({ "syntax": "any", "required": false });

        match self {
            Self::Stripe => json!({
                // A rule with a webhook `source` takes its key settings from that source instead.
                "key": if source.is_none() { stripe_key } else { json!({}) },
                "on_mismatch": { "status": 400 },
                "outcomes": { "final": [500] },
            }),
            Self::Acp => json!({
                "key": { "syntax": "opaque", "scope": "endpoint", "upstream": "client" },
                "fingerprint": { "body": "json_values" },
                // Under the Agentic Commerce Protocol, a retry may run again after any 5xx. So no
                // 5xx is stored as final, not even 501 or 505.
                "outcomes": { "ambiguous": (505..=599).chain([501]).collect::<Vec<u16>>() },
                "retry": { "attempts_max": 100, "budget": null },
                // The protocol has an error for a duplicate in flight.
                "on_conflict": { "reject": {} },
                "responses": { "errors": "acp", "echo": ["idempotency-key", "request-id"] },
            }),
            Self::Ucp => json!({
                "match": { "methods": ["POST", "PUT", "PATCH"] },
                // Forward the client's key unchanged, because the request's signature covers it.
                "key": { "scope": "endpoint", "upstream": "client" },
                "on_mismatch": { "status": 409 },
                "ttl_s": 2 * DAY_S,
                "responses": { "errors": "ucp" },
            }),
            Self::Events => source.map_or_else(|| events(EVENTS_KEPT_DAYS), Source::defaults),
        }
    }
}

impl Source {
    pub(super) fn defaults(self) -> Value {
        let Sender { forms, without_id, body_max_bytes, days, .. } = self.sender();
        // `forms` has the ways to find an event's id, and the first is the usual one. `without_id`
        // is set if the sender also posts requests without an id, which must pass.
        let (parts, fallback) = forms.split_first().unzip();
        let mut defaults = json!({
            "key": { "parts": parts, "fallback": fallback, "required": without_id.is_none() },
            "request_body_max_bytes": body_max_bytes,
        });
        merge(&mut defaults, events(days.into()));
        defaults
    }
}

/// The rule defaults that all webhook senders share. `days` is how long events are kept.
fn events(days: u64) -> Value {
    let retryable: Vec<u16> = (300..=499).filter(|status| !may_hide_success(*status)).collect();

    json!({
        // Forward the event id unchanged, because it may be signed. Scope it by URL, because one
        // event can go to several addresses.
        "key": {
            "syntax": "opaque",
            "upstream": "client",
            "scope": "url",
            "length_max": KEY_LENGTH_MAX_BYTES,
        },
        // Ignore the body, because redeliveries of one webhook can differ, for example in a
        // counter.
        "fingerprint": { "body": "ignore" },
        // Let duplicates wait: webhook senders count a rejection as a failed delivery, and give up
        // after a few.
        "on_conflict": { "wait": { "timeout_ms": EXECUTE_TIMEOUT_DEFAULT_MS } },
        // Store only a success as final. Otherwise the rejection of a forged webhook would be
        // replayed to the real one. So `ambiguous` covers 501, 505 and 510, which are usually
        // final.
        "outcomes": {
            "retryable": retryable,
            "ambiguous": (505..=599).chain([501]).collect::<Vec<u16>>(),
        },
        "responses": { "errors": "events" },
        "ttl_s": days * DAY_S,
        "held_ttl_s": days.max(30) * DAY_S,
        "retry": { "attempts_max": 10_000, "budget": null },
    })
}

/// Adds the fields of `defaults` that are missing in `value`.
pub(super) fn merge(value: &mut Value, defaults: Value) {
    let Value::Object(fields) = value else { return };
    let Value::Object(defaults) = defaults else { return };

    for (name, default) in defaults {
        if let Some(field) = fields.get_mut(&name) {
            merge(field, default);
        } else {
            fields.insert(name, default);
        }
    }
}
