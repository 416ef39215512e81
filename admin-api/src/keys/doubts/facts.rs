//! The sentences that operators read for each doubt. A doubt is a fact that speaks against a
//! decision about a key, and that a person can check, such as "the service may still be working on
//! it".
//!
//! An *order* is what a key's label names, such as an order number, and *other keys* are those that
//! may have paid it too. A *line* is a row of a payment provider's export, by which an operator
//! decides keys. A *gap* is a reason why the search for other keys is incomplete.

use std::time::Duration;

use latchkey_api::keys::doubts::{Doubt, DoubtKind};
use latchkey_core::doubt::{self, Gap, MatchBy, OtherKey};
use latchkey_core::label::{KEYS_MAX, Standing};
use latchkey_core::record::Record;
use latchkey_core::record::attempts::{Attempt, Call};
use latchkey_core::time::StoreTime;

use crate::time_text;

/// Converts a doubt of `core` about the key with this `record` into the API's doubt: its kind, its
/// sentences, and the other key that it is about, if any.
pub(crate) fn shown(doubt: &doubt::Doubt, record: &Record) -> Doubt {
    let order = &record.subject.label;
    // Any API can have labels, and only some have orders.
    let named = format!("{} {order}", if record.is_order() { "Order" } else { "The label" });

    let (kind, fact, other) = match doubt {
        doubt::Doubt::StillWorking { until } => {
            let cause = why_it_may_run(record, *until);
            let fact = format!(
                "{cause}. The service may still be working on it until {}, even if its records \
                 show nothing yet.",
                time(*until)
            );
            (DoubtKind::StillWorking, fact, None)
        }
        doubt::Doubt::ServiceSaidDone => {
            let fact = "The service has answered that this request is done. \
                        Its answer is in the key's history.";
            (DoubtKind::ServiceSaidDone, fact.to_owned(), None)
        }
        doubt::Doubt::OrderPaid => {
            let name =
                if order.is_empty() { "This order".to_owned() } else { format!("Order {order}") };
            let state = if record.paid_try().is_some_and(Record::is_pending) {
                "pending, and may be paid by now"
            } else {
                "paid"
            };
            let fact =
                format!("{name} is {state}. If you delete it, any request can pay it again.");
            (DoubtKind::OrderPaid, fact, None)
        }
        doubt::Doubt::OtherKeySucceeded(other) => {
            let fact = if other.is_same_rule {
                format!("{named} has succeeded with another key at {}.", time(other.at))
            } else {
                format!(
                    "{named} has succeeded under another rule at {}. If one of the rules is for \
                     another operation, such as a refund, it needs `label_repeats`.",
                    time(other.at)
                )
            };
            (DoubtKind::OtherKeySucceeded, fact, Some(other))
        }
        doubt::Doubt::OtherKeyOpen(other) => {
            let fact = format!("{named} has {}, which {}.", whose(other), standing(other));
            (DoubtKind::OtherKeyOpen, fact, Some(other))
        }
        doubt::Doubt::LineFitsOtherKey(other) => {
            let name = if other.shares == MatchBy::Label { "label" } else { "text" };
            let remedy = remedy_for_line(other, record);
            let fact = format!(
                "The line could be about {} with the same {name}, which {}. {remedy}",
                whose(other),
                standing(other)
            );
            (DoubtKind::LineFitsOtherKey, fact, Some(other))
        }
        doubt::Doubt::EvidenceTooOld { evidence_at, needed_at } => {
            let fact = format!(
                "The line or its file is from {}, so it may be about an earlier attempt. This \
                 request needs one from {} or later.",
                time(*evidence_at),
                next_second(*needed_at)
            );
            (DoubtKind::OldEvidence, fact, None)
        }
        doubt::Doubt::EvidenceUndated { needed_at } => {
            let about_now = if doubt::accepts_export_from_now(record) {
                ""
            } else {
                " The key has run again, perhaps after a release by this file, so `now` does not \
                 count."
            };
            let fact = format!(
                "The line may be about an earlier attempt. If the file has every payment since \
                 before this request, state when it was exported (--exported-at). That must be {} \
                 or later.{about_now}",
                next_second(*needed_at)
            );
            (DoubtKind::OldEvidence, fact, None)
        }
        doubt::Doubt::CannotCheck(Gap::Unreadable) => {
            let fact = "Latchkey cannot check whether the request has succeeded with another key, \
                        because the store did not return the other keys. Try again.";
            (DoubtKind::CannotCheck, fact.to_owned(), None)
        }
        doubt::Doubt::CannotCheck(Gap::OtherClients) => {
            let fact = format!(
                "Latchkey cannot check whether the line is about another client's order, because \
                 more than {KEYS_MAX} keys have its label. Match by the upstream key, or name the \
                 column with the client: --client '{{column}}'."
            );
            (DoubtKind::CannotCheck, fact, None)
        }
        doubt::Doubt::CannotCheck(gap @ (Gap::TooManyKeys | Gap::TooManyPayments(_))) => {
            let successes = match gap {
                Gap::TooManyPayments(count) => format!(" At least {count} of them have succeeded."),
                Gap::TooManyKeys | Gap::OtherClients | Gap::Unreadable => String::new(),
            };
            let fact = format!(
                "Latchkey cannot check whether the request has succeeded with another key, because \
                 more than {KEYS_MAX} keys have its name.{successes} If labels repeat on purpose, \
                 set `label_repeats` in the rule."
            );
            (DoubtKind::CannotCheck, fact, None)
        }
    };

    let other_key = other.and_then(|other| other.identity).map(|identity| identity.to_hex());
    Doubt { kind: kind.into(), fact, other_key }
}

/// Why the service may be working until `until`: how the attempt with that deadline has ended.
fn why_it_may_run(record: &Record, until: StoreTime) -> String {
    match record.attempts.iter().find(|attempt| attempt.may_run_until() == Some(until)) {
        None | Some(Attempt { call: Call::Unreported, .. }) => {
            "The gateway was lost during the request".to_owned()
        }
        Some(attempt) if attempt.has_timed_out() => "The request timed out".to_owned(),
        Some(Attempt { status: Some(status), .. }) => {
            format!("The request got status {status}, which does not show that the work has ended")
        }
        Some(_) => "The connection ended without a response".to_owned(),
    }
}

/// How to show that a line is about the key with this `record`, and not about `other`.
fn remedy_for_line(other: &OtherKey, record: &Record) -> &'static str {
    if !other.is_same_client {
        "Match by the upstream key, or name the column with the client: --client '{column}'. \
         Choose one client only if the file has no lines of others."
    } else if !other.is_same_rule {
        "Choose the rule, or match by the upstream key."
    } else if record.terms.label_repeats && other.standing == Standing::Succeeded {
        "Use a file that also has the earlier payments, with their ids and times, or match by the \
         upstream key."
    } else {
        "Match by the upstream key."
    }
}

const fn whose(other: &OtherKey) -> &'static str {
    if !other.is_same_namespace {
        "a key in another namespace"
    } else if !other.is_same_client {
        "another client's key"
    } else if !other.is_same_rule {
        "a key under another rule"
    } else {
        "another key"
    }
}

/// How `other` stands, as the end of a sentence such as "another key, which ...".
fn standing(other: &OtherKey) -> String {
    let at = time(other.at);
    match other.standing {
        Standing::Running => format!("was sent at {at} and has no result yet"),
        Standing::Unknown => format!("has had an unknown outcome since {at}"),
        Standing::WaitsForRetry => format!("has been waiting for a retry since {at}"),
        Standing::Succeeded => format!("succeeded at {at}"),
        Standing::Declined => format!("failed at {at}"),
    }
}

/// For example `2026-05-04 14:02:11 UTC`.
fn time(at: StoreTime) -> String {
    format!("{} UTC", time_text::date_and_time(at))
}

/// The first whole second that is not before `at`.
fn next_second(at: StoreTime) -> String {
    time(at.plus(Duration::from_micros(999_999)))
}
