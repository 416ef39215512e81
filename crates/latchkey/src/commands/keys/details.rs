//! Formats all that is known about one key, for `latchkey keys show` and for the preview before a
//! change. Under `once_per`, that is a customer's order with its *tries*, such as a declined card
//! and the card that then paid.
//!
//! A *doubt* is the server's warning against a change of the key.

use std::time::Duration;

use latchkey_api::keys::MISSING_CONDITION;
use latchkey_api::keys::lookup::{HOW_TO_SEARCH, TRY_A_SUCCESS, UPSTREAM_KEY_LABEL};
use latchkey_api::keys::operations::Proposal;
use latchkey_api::keys::orders::{self, OrderTry};
use latchkey_api::keys::{Happening, Headline, KeyDetail, KeySummary};
use latchkey_api::questions::AnsweredQuestion;
use latchkey_core::time::StoreTime;

use super::next_step::next_step;
use crate::commands::shared::table::{Table, fields};
use crate::text;

/// How many digits of an execution's id a timeline shows.
const EXECUTION_DIGITS: usize = 8;

/// How many of an order's tries are shown, unless you ask for all.
const TRIES_SHOWN: usize = 20;

/// The details of a key.
pub(super) fn with_latest_tries(detail: &KeyDetail) -> String {
    with_tries(detail, TRIES_SHOWN)
}

/// The same with the latest `tries_max` tries of an order.
pub(super) fn with_tries(detail: &KeyDetail, tries_max: usize) -> String {
    let mut output = facts(detail);
    if !detail.tries.is_empty() {
        output += &tries(&detail.tries, tries_max);
    }
    if let Some(stopped) = detail.stopped_requests() {
        output += &format!("{stopped}\n");
    }
    if !detail.timeline.is_empty() {
        output += &format!("\nTimeline\n{}", timeline(&detail.timeline, detail.now_us));
    }

    output += &questions(detail);
    if let Some(reason) = &detail.not_asking_because {
        output += &format!("\nLeft to a person: {}\n", text::shown(reason));
    }
    if let Some(condition) = &detail.missing_condition {
        output += &format!("\n{MISSING_CONDITION}\n  {}\n", text::shown(condition));
    }

    output += &doubts(detail);
    output += &outcome(detail);
    if let Some(proposal) = &detail.proposal {
        output += &needs_approval(proposal);
    }
    output
}

/// Only the details that speak against a change of the key.
pub(super) fn warnings(detail: &KeyDetail) -> String {
    earlier_attempt_warning(&detail.summary) + &doubts(detail)
}

fn tries(tries: &[OrderTry], tries_max: usize) -> String {
    let shown = orders::latest(tries, tries_max);
    let mut output =
        "\nTries. Apart from the headline, the other lines are about the current try.\n".to_owned();
    output += &try_table(&shown);

    if shown.iter().any(|tried| tried.is_observed) {
        output += "An observed try reached your service with the client's own key, or with none. \
                   So also search for the order. Its response is not stored.\n";
    }
    if shown.len() < tries.len() {
        let shown = shown.len();
        let all = tries.len();
        output += &format!("{shown} of {all} tries. `latchkey keys show --all-tries` lists all.\n");
    }
    output
}

fn questions(detail: &KeyDetail) -> String {
    let mut output = String::new();
    let Some(questions) = &detail.questions else { return output };

    if !questions.answers.is_empty() {
        let answers = answer_table(&questions.answers, detail.now_us);
        output += &format!("\nQuestions to the service\n{answers}");
    }
    if detail.summary.asking
        && let Some(at) = questions.next_at_us
    {
        output += &format!("Next question: {}\n", text::time(at.max(detail.now_us)));
    }
    output
}

fn doubts(detail: &KeyDetail) -> String {
    let doubts = detail.doubts.all();
    if doubts.is_empty() {
        return String::new();
    }

    let mut output = "\nDoubts, which `latchkey explain NAME` explains\n".to_owned();
    for doubt in doubts {
        output += &format!("  {}: {}\n", doubt.kind.name(), text::shown(&doubt.fact));
    }
    output
}

fn outcome(detail: &KeyDetail) -> String {
    let Some(response) = &detail.response else { return String::new() };

    let by = match (response.by_operator, &detail.questions) {
        (true, Some(_)) => "from an answer or an operator",
        (true, None) => "an operator's",
        (false, _) => "the service's",
    };
    let kept = if detail.is_status_only() {
        "There is no response to replay"
    } else if detail.summary.is_order {
        "The response is encrypted"
    } else {
        "The response is encrypted with the client's key"
    };
    format!("\nOutcome: {by}, status {}. {kept}.\n", response.status)
}

fn needs_approval(proposal: &Proposal) -> String {
    let mut output = format!("\nNeeds approval: {}\n", text::shown(&proposal.sentence()));
    for line in proposal.response_text().unwrap_or_default().lines() {
        output += &format!("  {}\n", text::shown(line));
    }
    output += &format!("Proposal id: {}\n", proposal.id);
    output
}

/// The key's fields that have a value, a line each. The answer comes first, and then what a person
/// can look up in their own records.
fn facts(detail: &KeyDetail) -> String {
    let key = &detail.summary;
    let now = detail.now_us;
    let upstream_key_name = UPSTREAM_KEY_LABEL.to_lowercase();
    let listening = key.listening_until_us.map(|until| {
        // After a timeout, a gateway *listens*: it still waits for the service's late answer.
        format!("{}: the service may still be working", future_time(until, now))
    });
    let frees_itself = key.frees_itself_at_us.map(|at| format!("in {}", text::span(at.since(now))));

    let mut rows = vec![
        ("headline", headline_with_meaning(key)),
        ("why", key.why().unwrap_or_else(|| detail.why_rejected().unwrap_or_default().to_owned())),
        ("next step", next_step(key).sentence),
        ("retries get", what_retries_get(detail).to_owned()),
        ("request", key.request.clone()),
        ("label", key.label.clone()),
        ("client", key.client.clone()),
        ("last attempt", past_time(key.attempt_at_us.max(key.created_at_us), now)),
        ("request id", key.request_id.clone()),
        (&upstream_key_name, key.upstream_key.clone()),
        ("key", key_name(key)),
        ("host", key.host.clone()),
        ("rule", key.rule.clone()),
        ("gateway", key.gateway.clone()),
        ("last status", key.last_status.map(|status| status.to_string()).unwrap_or_default()),
        ("attempts", format!("{} of {}", key.sent, key.attempts_max)),
        ("replays", replays(detail)),
        ("rejected retries", rejected_retries(detail)),
        ("rejected other requests", rejected_others(detail)),
        ("first used", past_time(key.created_at_us, now)),
        ("changed", past_time(key.changed_at_us, now)),
        ("expires", future_time(key.expires_at_us, now)),
        (
            "lease left",
            key.lease_left_us.map(Duration::from_micros).map(text::span).unwrap_or_default(),
        ),
        ("listening until", listening.unwrap_or_default()),
        ("namespace", key.namespace.clone()),
        ("identity", key.identity.clone()),
        ("fingerprint", format!("{}…", detail.fingerprint_prefix)),
        ("fence", key.fence.to_string()),
        ("revision", key.revision.to_string()),
        ("the service got", unusual_sent_keys(key)),
        ("frees itself", frees_itself.unwrap_or_default()),
    ];
    rows.retain(|(_, value)| !value.is_empty());
    fields(&rows)
}

fn headline_with_meaning(key: &KeySummary) -> String {
    match key.headline_meaning() {
        Some(meaning) => format!("{}: {meaning}", key.headline_label()),
        None => key.headline_label().to_owned(),
    }
}

/// The headers with keys that the service got. Empty for the usual header, which needs no row.
fn unusual_sent_keys(key: &KeySummary) -> String {
    let sent: Vec<_> =
        key.sent_keys.iter().map(|sent| format!("{}: {}", sent.header, sent.value)).collect();
    let sent = sent.join(", ");
    if sent == format!("Idempotency-Key: {}", key.upstream_key) { String::new() } else { sent }
}

fn key_name(key: &KeySummary) -> String {
    match &*key.key {
        "" if key.is_order => "none, or not stored any more".to_owned(),
        "" => "not stored any more".to_owned(),
        name => name.to_owned(),
    }
}

/// Empty for a key without an outcome, and for a session, which replays nothing to retries.
fn what_retries_get(detail: &KeyDetail) -> &'static str {
    let is_session = !detail.summary.is_plain() && !detail.summary.is_order;
    let Some(response) = detail.response.as_ref().filter(|_| !is_session) else { return "" };

    if detail.is_status_only() {
        "only the status, usually in a 409"
    } else if response.by_operator {
        "the stored response"
    } else {
        // The outcome is encrypted, so the server cannot tell these two apart.
        "the stored response, or only its status and Location if it was too large or streamed"
    }
}

fn replays(detail: &KeyDetail) -> String {
    let Some(replays) = detail.replays_to_show() else { return String::new() };
    let Some(at) = detail.last_replayed_at_us else { return "none counted".to_owned() };
    format!("{replays}, the last at {}. The count is approximate.", past_time(at, detail.now_us))
}

fn rejected_retries(detail: &KeyDetail) -> String {
    match detail.last_rejected_at_us {
        Some(at) if detail.rejected_retries > 0 => {
            format!("{}, the last at {}", detail.rejected_retries, past_time(at, detail.now_us))
        }
        Some(_) | None => String::new(),
    }
}

/// How many different requests have tried to use the same key.
fn rejected_others(detail: &KeyDetail) -> String {
    if detail.mismatches == 0 {
        return String::new();
    }
    let rejected = format!("{}, which did not run", detail.mismatches);
    if detail.differences.is_empty() {
        return rejected;
    }
    format!("{rejected}. What differed in the last one: {}", detail.differences.join(", "))
}

fn past_time(at: StoreTime, now: StoreTime) -> String {
    format!("{} ({} ago)", text::time(at), text::age(at, now))
}

fn future_time(at: StoreTime, now: StoreTime) -> String {
    format!("{} (in {})", text::time(at), text::span(at.since(now)))
}

/// How to find out whether the request went through. Empty unless the key needs that decision.
pub(super) fn lookup_advice(key: &KeySummary) -> String {
    if !key.stuck {
        return String::new();
    }

    let mut advice = format!(
        "\nLook for this request in your service's records. {HOW_TO_SEARCH}\n{TRY_A_SUCCESS}\n"
    );
    advice += &earlier_attempt_warning(key);
    if let Some(label_advice) = key.label_advice() {
        advice += &format!("{label_advice}\n");
    }
    advice
}

/// A line about an earlier attempt that may have gone through. Empty if there is none.
pub(super) fn earlier_attempt_warning(key: &KeySummary) -> String {
    key.earlier_attempt_warning(text::time).map(|warning| warning + "\n").unwrap_or_default()
}

fn try_table(tries: &[&OrderTry]) -> String {
    let mut table = Table::new(&["TRY", "BEGAN", "UPSTREAM KEY", "HEADLINE", "STATUS", "NOTE"]);
    for order_try in tries {
        let notes = [
            (order_try.is_current, "current"),
            (order_try.is_reopened, "reopened"),
            (order_try.is_observed, "observed"),
        ];
        let notes: Vec<_> =
            notes.iter().filter(|(holds, _)| *holds).map(|(_, note)| *note).collect();

        let cells = [
            order_try.number.to_string(),
            text::time(order_try.created_at_us),
            order_try.upstream_key.clone(),
            order_try.headline.text(Headline::label).to_owned(),
            order_try.status.map(|status| status.to_string()).unwrap_or_default(),
            notes.join(", "),
        ];
        table.add(cells);
    }
    table.lines()
}

fn timeline(timeline: &[Happening], now: StoreTime) -> String {
    let mut table = Table::new(&["WHEN", "AGO", "WHAT", "WHO", "DETAIL"]);
    for happening in timeline {
        let execution = happening.execution.as_deref().unwrap_or_default();
        let execution = execution.chars().take(EXECUTION_DIGITS).collect();
        table.add([
            text::time(happening.at_us),
            text::age(happening.at_us, now),
            happening.what.text(|what| what.label()).to_owned(),
            happening.actor.clone().unwrap_or(execution),
            happening.text().to_owned(),
        ]);
    }
    table.lines()
}

fn answer_table(answers: &[AnsweredQuestion], now: StoreTime) -> String {
    let mut table = Table::new(&["WHEN", "AGO", "ATTEMPT", "ANSWER", "RESULT", "DETAIL"]);
    for answer in answers {
        table.add([
            text::time(answer.at_us),
            text::age(answer.at_us, now),
            answer.attempt.to_string(),
            answer.title(),
            answer.result.clone(),
            answer.detail.clone(),
        ]);
    }
    table.lines()
}
