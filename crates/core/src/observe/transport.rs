//! Predicts which observed requests would exceed a limit of their rule, and makes a rule that fits
//! them.
//!
//! An export of 40 MiB passes while its rule observes. If the rule enforced, the gateway would hold
//! the whole response, and Envoy would give up at 32 MiB.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::bounds::{EXECUTE_TIMEOUT_MAX_MS, REQUEST_BODY_MAX_BYTES, RESPONSE_BODY_MAX_BYTES};
use crate::config::{Execute, PathRegex, Rule};
use crate::time::micros;
use crate::wire::state_v1::Excess;

const MIB: u64 = 1 << 20;

/// Envoy buffers no more of the response to a filter's own call.
const CALL_BYTES_MAX: u64 = 32 * MIB;

/// A response without a length counts as a stream if its pieces come over this much time.
const STREAM: Duration = Duration::from_secs(2);

/// A longer rule is not reported, so no rule that fits is made of it.
const WRITTEN_BYTES_MAX: usize = 4096;

/// The sizes and times of an observed request. Times count from the end of the request.
#[derive(Clone, Copy, Debug, Default)]
pub struct Transport {
    /// The size of the request's body.
    pub request_bytes: u64,
    /// Whether the response's type is that of a stream, such as `text/event-stream`.
    pub has_stream_type: bool,
    has_length: bool,
    response_bytes: u64,
    headers: Duration,
    end: Duration,
}

/// The largest values by which an endpoint's requests have exceeded their rule's limits. 0 or
/// `false` for a limit that they have kept.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exceeded {
    request_bytes: u64,
    /// A response that is too large to store.
    response_bytes: u64,
    /// Whether such a response would not even arrive.
    loses_response: bool,
    /// Whether a stream would flow in attached mode.
    flows_if_attached: bool,
    /// Whether a stream would be held in attached mode too, because its type is not a stream's.
    lacks_stream_type: bool,
    rule_reads_body: bool,
    duration_ms: u64,
    /// The rule's JSON.
    rule: String,
}

/// The JSON of each rule in the configuration `json`.
#[must_use]
pub fn written_rules(json: &[u8]) -> Vec<String> {
    let config: Value = serde_json::from_slice(json).unwrap_or_default();
    let rules = config.get("rules").and_then(Value::as_array).into_iter().flatten();
    rules.map(Value::to_string).collect()
}

// === impl Transport ===

impl Transport {
    /// A request with a body of this size, and no response yet.
    #[must_use]
    pub fn new(request_bytes: u64) -> Self {
        Self { request_bytes, ..Self::default() }
    }

    /// The response's headers have come, or the request has ended without them.
    pub const fn note_headers(&mut self, at: Duration, has_length: bool) {
        self.headers = at;
        self.end = at;
        self.has_length = has_length;
    }

    /// A piece of the response's body has come.
    pub const fn note_body(&mut self, at: Duration, bytes: u64) {
        self.response_bytes = self.response_bytes.saturating_add(bytes);
        self.end = at;
    }

    /// What is above the limits of `rule`, whose JSON is `written`. `None` if the request fits.
    #[must_use]
    pub fn excess(&self, rule: &Rule, written: &str) -> Option<Excess> {
        let above = |value: u64, limit: u32| if value > limit.into() { value } else { 0 };
        let mut excess = Excess {
            request_bytes: above(self.request_bytes, rule.request_body_max_bytes),
            ..Excess::default()
        };

        // A rule that stores no bodies has chosen so, and a session's are not replayed for long.
        let stored_max = rule.store.response_body_max_bytes;
        if stored_max > 0 && !rule.key.is_session {
            excess.response_bytes = above(self.response_bytes, stored_max);
        }
        // Attached mode lets a response flow if it has a stream's type, or is not stored.
        let has_trickled = !self.has_length && self.end.saturating_sub(self.headers) >= STREAM;
        excess.lacks_stream_type =
            has_trickled && !self.has_stream_type && rule.response_buffer_bytes() > 0;
        excess.is_stream = excess.lacks_stream_type;
        if let Execute::Detached { timeout_ms, .. } = rule.execute {
            excess.is_stream = self.has_stream_type || has_trickled;
            excess.duration_ms = above(micros(self.end) / 1_000, timeout_ms);
            if self.response_bytes > CALL_BYTES_MAX {
                excess.response_bytes = self.response_bytes;
                excess.loses_response = true;
            }
        }

        if excess == Excess::default() {
            return None;
        }
        excess.rule_reads_body = rule.statuses.reads_bodies();
        if written.len() <= WRITTEN_BYTES_MAX {
            written.clone_into(&mut excess.rule);
        }
        Some(excess)
    }
}

// === impl Exceeded ===

impl From<Excess> for Exceeded {
    fn from(excess: Excess) -> Self {
        let Excess {
            request_bytes,
            response_bytes,
            loses_response,
            is_stream,
            lacks_stream_type,
            rule_reads_body,
            duration_ms,
            rule,
        } = excess;
        let rule = if rule.len() <= WRITTEN_BYTES_MAX { rule } else { String::new() };
        Self {
            request_bytes,
            response_bytes,
            loses_response,
            flows_if_attached: is_stream && !lacks_stream_type,
            lacks_stream_type,
            rule_reads_body,
            duration_ms,
            rule,
        }
    }
}

impl Exceeded {
    /// The worst of both, with the rule of the `later` one.
    #[must_use]
    pub fn merged_with(self, later: Self) -> Self {
        Self {
            request_bytes: self.request_bytes.max(later.request_bytes),
            response_bytes: self.response_bytes.max(later.response_bytes),
            loses_response: self.loses_response || later.loses_response,
            flows_if_attached: self.flows_if_attached || later.flows_if_attached,
            lacks_stream_type: self.lacks_stream_type || later.lacks_stream_type,
            duration_ms: self.duration_ms.max(later.duration_ms),
            rule_reads_body: later.rule_reads_body,
            rule: later.rule,
        }
    }

    /// What enforcing would do, with a sentence for each limit.
    #[must_use]
    pub fn effects(&self) -> Vec<String> {
        let mut effects = Vec::new();
        if self.request_bytes > 0 {
            let no_rule_fits = self.request_bytes > REQUEST_BODY_MAX_BYTES.into();
            let advice =
                if no_rule_fits { " No rule can guard it, so send it without a key." } else { "" };
            effects
                .push(format!("A request of {} would get 413.{advice}", size(self.request_bytes)));
        }
        if self.loses_response {
            let size = size(self.response_bytes);
            effects
                .push(format!("A response of {size} would become a 502, and leave a stuck key."));
        } else if self.response_bytes > 0 {
            let size = size(self.response_bytes);
            effects
                .push(format!("A response of {size} would arrive, but its retry would get 409."));
        }
        if self.flows_if_attached || self.lacks_stream_type {
            effects.push("A stream would reach its client only at its end.".to_owned());
        }
        if self.lacks_stream_type && self.rule_reads_body {
            let why = "Without a type such as `text/event-stream`, it cannot flow, because the \
                       rule's `outcomes` need its whole body.";
            effects.push(why.to_owned());
        } else if self.lacks_stream_type {
            let cost = "Without a type such as `text/event-stream`, it flows only under a rule \
                        that stores no body, so that retries get 409. \
                        Change nothing if your clients read the whole response anyway.";
            effects.push(cost.to_owned());
        }
        if self.duration_ms > 0 {
            let seconds = self.duration_ms as f64 / 1_000.0;
            effects
                .push(format!("An answer after {seconds:.1} s would come after the client's 504."));
        }
        effects
    }

    /// A copy of the rule under this `name`, with room for twice as much, and only for the paths of
    /// `template`, of which `example` is one. `None` if we know no better rule.
    #[must_use]
    pub fn rule_that_fits(&self, name: &str, template: &str, example: &str) -> Option<Value> {
        let mut rule = serde_json::from_str(&self.rule).ok().filter(Value::is_object)?;
        let before = rule.clone();

        let doubled = |bytes: u64, most: u32| {
            let mib = bytes.saturating_mul(2).div_ceil(MIB);
            (1..=most.into()).contains(&bytes).then(|| mib.saturating_mul(MIB).min(most.into()))
        };
        if let Some(bytes) = doubled(self.request_bytes, REQUEST_BODY_MAX_BYTES) {
            set(&mut rule, &["request_body_max_bytes"], bytes.into());
        } else if self.request_bytes > 0 {
            set(&mut rule, &["key", "required"], false.into());
        }
        if let Some(bytes) = doubled(self.response_bytes, RESPONSE_BODY_MAX_BYTES) {
            set(&mut rule, &["store", "response_body_max_bytes"], bytes.into());
        }

        let flows_if_unstored = self.lacks_stream_type && !self.rule_reads_body;
        if flows_if_unstored {
            set(&mut rule, &["store", "response_body_max_bytes"], 0.into());
        }

        let is_too_slow = self.duration_ms > EXECUTE_TIMEOUT_MAX_MS.into();
        if self.flows_if_attached || flows_if_unstored || self.loses_response || is_too_slow {
            set(&mut rule, &["execute"], json!({ "mode": "attached" }));
        } else if self.duration_ms > 0 {
            let timeout_ms =
                self.duration_ms.saturating_mul(2).div_ceil(1_000).saturating_mul(1_000);
            let timeout_ms = timeout_ms.min(EXECUTE_TIMEOUT_MAX_MS.into());
            set(&mut rule, &["execute", "timeout_ms"], timeout_ms.into());
        }
        if rule == before {
            return None;
        }

        // `envoy-config --into` chooses the listener, and whether it gets the request's context.
        remove(&mut rule, "execute", "cluster");
        remove(&mut rule, "execute", "context");
        set(&mut rule, &["name"], name.into());

        // A rule that reads parameters of its path needs its own names for them.
        if !self.rule.contains("\"path:") {
            for field in ["path_prefix", "path_exact", "path_regex"] {
                remove(&mut rule, "match", field);
            }
            set(&mut rule, &["paths"], json!([template]));
        } else if let Some(paths) = rule.get_mut("paths").and_then(Value::as_array_mut) {
            let fits = |written: &&Value| {
                let regex = PathRegex::from_template(written.as_str().unwrap_or_default(), true);
                regex.is_ok_and(|regex| regex.is_match(example))
            };
            *paths = vec![paths.iter().find(fits)?.clone()];
        }
        Some(rule)
    }
}

/// Sets the field at these `steps`, and makes each value on the way an object.
fn set(parent: &mut Value, steps: &[&str], value: Value) {
    let Some((step, rest)) = steps.split_first() else { return *parent = value };
    if !parent.is_object() {
        *parent = json!({});
    }
    if let Some(fields) = parent.as_object_mut() {
        set(fields.entry(*step).or_insert(Value::Null), rest, value);
    }
}

/// Removes the `field` of the rule's object `parent`, and that object if it is empty then.
fn remove(rule: &mut Value, parent: &str, field: &str) {
    let Some(fields) = rule.get_mut(parent).and_then(Value::as_object_mut) else { return };
    fields.remove(field);
    if fields.is_empty()
        && let Some(rule) = rule.as_object_mut()
    {
        rule.remove(parent);
    }
}

fn size(bytes: u64) -> String {
    if bytes < MIB {
        format!("{bytes} bytes")
    } else {
        format!("{:.1} MiB", bytes as f64 / MIB as f64)
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::config::Config;

    fn compiled(rule: &Value) -> Rule {
        Config::from_json(json!({ "rules": [rule] }).to_string().as_bytes())
            .unwrap()
            .rules
            .remove(0)
    }

    fn transport(request_mib: u64, response_mib: u64, headers_s: u64, end_s: u64) -> Transport {
        let mut transport = Transport::new(request_mib * MIB);
        transport.note_headers(Duration::from_secs(headers_s), headers_s == end_s);
        transport.note_body(Duration::from_secs(end_s), response_mib * MIB);
        transport
    }

    #[test]
    fn the_rule_that_fits_is_valid_and_lets_the_request_arrive() {
        let written = json!({
            "match": { "path_prefix": "/v1/" },
            "client": { "fixed": "a" },
            "execute": { "cluster": "latchkey_execute", "context": true },
        });
        assert_eq!(transport(1, 0, 29, 29).excess(&compiled(&written), ""), None);

        for seen in [
            transport(3, 0, 0, 0),
            transport(0, 2, 0, 0),
            transport(0, 0, 0, 8),
            transport(20, 3, 100, 100),
        ] {
            let excess = seen.excess(&compiled(&written), &written.to_string()).unwrap();
            let fitting =
                Exceeded::from(excess).rule_that_fits("export", "/v1/{id}/export", "").unwrap();
            assert_eq!(seen.excess(&compiled(&fitting), ""), None, "{fitting}");
        }
    }

    #[test]
    fn a_stream_changes_nothing_in_the_rule_that_fits_while_a_condition_reads_it() {
        let outcomes = json!({ "declined": [{ "status": 200, "body:state": "Refused" }] });
        let written = json!({ "paths": ["/"], "client": { "fixed": "a" }, "outcomes": outcomes });
        let found = |seen: Transport| {
            Exceeded::from(seen.excess(&compiled(&written), &written.to_string()).unwrap())
        };
        let (stream, upload) = (found(transport(0, 0, 0, 8)), found(transport(3, 0, 0, 0)));
        assert!(stream.effects().concat().contains("whole body"));
        assert_eq!(stream.rule_that_fits("a", "/", ""), None);

        let fitting = upload.rule_that_fits("a", "/", "");
        assert!(fitting.is_some());
        assert_eq!(
            upload.clone().merged_with(stream.clone()).rule_that_fits("a", "/", ""),
            fitting
        );
        assert_eq!(stream.clone().merged_with(upload).rule_that_fits("a", "/", ""), fitting);

        let edited = json!({ "paths": ["/"], "client": { "fixed": "a" } });
        let excess = transport(0, 0, 0, 8).excess(&compiled(&edited), &edited.to_string());
        let fitting = stream.merged_with(excess.unwrap().into()).rule_that_fits("a", "/", "");
        assert_eq!(fitting.unwrap()["store"]["response_body_max_bytes"], 0);
    }

    #[test]
    fn a_stream_that_cannot_flow_does_not_hide_the_rule_for_one_that_can() {
        let outcomes = json!({ "declined": [{ "status": 200, "body:state": "Refused" }] });
        let written = json!({ "paths": ["/"], "client": { "fixed": "a" }, "outcomes": outcomes });
        let found = |has_stream_type| {
            let seen = Transport { has_stream_type, ..transport(0, 0, 0, 8) };
            Exceeded::from(seen.excess(&compiled(&written), &written.to_string()).unwrap())
        };

        let fitting = found(true).rule_that_fits("a", "/", "").unwrap();
        assert_eq!(fitting["execute"]["mode"], "attached");
        for is_typed_first in [true, false] {
            let both = found(is_typed_first).merged_with(found(!is_typed_first));
            assert_eq!(both.rule_that_fits("a", "/", "").unwrap(), fitting);
        }
    }

    #[test]
    fn a_rule_that_reads_its_order_from_the_path_keeps_only_the_template_of_that_path() {
        let paths = json!(["/shops/{shop}/orders/{id}:cancel", "/shops/{shop}/orders/{id}:pay"]);
        let written = json!({ "paths": paths, "client": { "header": "a" }, "once_per": "path:id" });
        let excess = transport(3, 0, 0, 0).excess(&compiled(&written), &written.to_string());
        let fitting = Exceeded::from(excess.unwrap()).rule_that_fits(
            "a",
            "/shops/{id}/orders/{id2}",
            "/shops/1/orders/2:pay",
        );
        assert_eq!(fitting.unwrap()["paths"], json!([paths[1]]));
    }

    #[test]
    fn a_response_that_no_rule_can_store_still_arrives_in_attached_mode() {
        let written = json!({ "paths": ["/"], "client": { "fixed": "a" } });
        let found = |rule: &Value| {
            let excess = transport(0, 40, 0, 0).excess(&compiled(rule), &rule.to_string());
            Exceeded::from(excess.unwrap())
        };
        assert!(found(&written).effects().concat().contains("502"));

        let attached = found(&found(&written).rule_that_fits("export", "/export", "").unwrap());
        assert!(attached.effects().concat().contains("would arrive"));
        assert_eq!(attached.rule_that_fits("export", "/export", ""), None);
    }
}
