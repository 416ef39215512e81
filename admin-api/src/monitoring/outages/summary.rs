//! Writes the summary of an outage for operators: what has failed, what the retry budgets did, and
//! which keys still wait for a retry or need a decision.

use std::time::Duration;

use latchkey_api::keys::KeySummary;
use latchkey_api::outages::Outage;
use latchkey_api::text::{count, many, span};

/// `pace` is how many retries of the outage's keys ran in the last minute, or 0 if that is unknown.
pub(super) fn sentences(outage: &Outage, pace: u64) -> Vec<String> {
    // Without a rule, it is an outage of Latchkey itself.
    if outage.rule.is_empty() {
        let requests = many(outage.not_sent, "request");
        return vec![format!(
            "{requests} could not claim a key, because gateways could not reach the server or its \
             store. Their logs say why."
        )];
    }
    [failures(outage), budgets(outage), waiting(outage, pace), stuck(outage)]
        .into_iter()
        .flatten()
        .collect()
}

fn failures(Outage { upstream_errors, not_sent, .. }: &Outage) -> Option<String> {
    let mut parts = Vec::new();
    if *upstream_errors > 0 {
        parts.push(format!("Your service failed {}.", many(*upstream_errors, "request")));
    }
    if *not_sent > 0 {
        parts.push(format!("{} did not reach your service.", many(*not_sent, "request")));
    }
    (!parts.is_empty()).then(|| parts.join(" "))
}

fn budgets(Outage { first_executions, re_executions, over_budget, .. }: &Outage) -> Option<String> {
    if *over_budget == 0 {
        return None;
    }

    let ran = count(*re_executions);
    let rejected = count(*over_budget);
    let text = format!("Budgets let {ran} of the retries run, and rejected {rejected}.");
    if *first_executions == 0 {
        return Some(text);
    }

    // The service's load, as a multiple of what new requests alone would cause.
    let load = |retries: u64| (first_executions + retries) as f64 / *first_executions as f64;
    Some(format!(
        "{text} That kept its load at {:.1} times the new requests, instead of {:.1}.",
        load(*re_executions),
        load(re_executions + over_budget)
    ))
}

fn waiting(outage: &Outage, pace: u64) -> Option<String> {
    let wait = if outage.waiting == 1 { "waits" } else { "wait" };
    let then = if outage.ongoing {
        String::new()
    } else if outage.is_limited && pace > 0 {
        let minutes = outage.waiting.div_ceil(pace);
        format!(
            " At the pace that budgets allow, that takes {}.",
            span(Duration::from_secs(minutes * 60))
        )
    } else if outage.clients.iter().any(|client| client.is_retrying) {
        String::new()
    } else {
        " The clients have stopped retrying, so these requests may never be served.".to_owned()
    };
    (outage.waiting > 0)
        .then(|| format!("{} still {wait} for a retry.{then}", many(outage.waiting, "key")))
}

fn stuck(Outage { stuck, .. }: &Outage) -> Option<String> {
    let need = if *stuck == 1 { "needs" } else { "need" };
    (*stuck > 0).then(|| format!("{} {need} a decision.", many(*stuck, "key")))
}

/// Says how many of its `keys` the link of an `outage` does not select.
pub(super) fn left_out(outage: &Outage, keys: &[&KeySummary]) -> Option<String> {
    let Some((from, until)) = outage.keys_from_us.zip(outage.keys_until_us) else {
        let text = "The last attempts of its keys began outside its period. Look under Keys.";
        return (!keys.is_empty()).then(|| text.to_owned());
    };

    let outside = keys.iter().filter(|key| !(from..=until).contains(&key.attempt_at_us));
    let outside = outside.count() as u64;
    (outside > 0).then(|| {
        format!(
            "The link to its keys leaves out {}, whose last attempts began outside its period. Look \
             under Keys.",
            many(outside, "key")
        )
    })
}
