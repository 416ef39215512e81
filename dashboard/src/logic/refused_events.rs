//! Texts that tell an operator why gateways have rejected webhook events, and what to do.

use latchkey_api::refused_events::RefusedEvent;

use super::words::many;

/// The reason, in words.
#[must_use]
pub fn reason(event: &RefusedEvent) -> String {
    event.reason.replace('_', " ")
}

/// What happened and what to do, for each rule and reason, the latest first.
#[must_use]
pub fn summary(events: &[RefusedEvent]) -> Vec<(String, &'static str)> {
    // The first event of each rule and reason, and the deliveries of all of them.
    let mut groups = Vec::<(&RefusedEvent, u64)>::new();
    for event in events {
        let group = groups
            .iter_mut()
            .find(|(first, _)| first.rule == event.rule && first.reason == event.reason);
        match group {
            Some((_, requests)) => *requests += event.deliveries,
            None => groups.push((event, event.deliveries)),
        }
    }

    let mut lines = Vec::new();
    for (first, requests) in groups {
        let what = format!("{}: {}, {}", first.rule, reason(first), many(requests, "request"));
        lines.push((what, advice(&first.reason)));
    }
    lines
}

fn advice(reason: &str) -> &'static str {
    match reason {
        "payload_too_large" => "Raise the rule's request_body_max_bytes, and Envoy's buffer limit.",
        "key_missing" => {
            "The ID or another part of the key is missing. Compare the rule with the sender's \
             request."
        }
        "key_invalid" => {
            "The ID is repeated, too long or a placeholder, or the body is unreadable. Check the \
             sender's request."
        }
        "client_unknown" => {
            "The sender has no name. Check its authentication, or set client.fixed."
        }
        "attempts_exhausted" => "Repair your service, and release the key.",
        "too_many_held" => "Decide the rule's stuck keys, or raise its stranger_keys_max.",
        "key_reused" => "Its deliveries differ. Check the rule's fingerprint.",
        "upstream_unavailable" => "Your service was down, and this sender does not retry.",
        "state_unavailable" | "gateway_overloaded" | "retry_later" | "over_budget"
        | "rule_changed" => "This sender does not retry.",
        _ => "Find the request ID in the gateway's log.",
    }
}
