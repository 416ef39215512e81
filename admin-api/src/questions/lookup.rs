//! Looks a key's request up in the service's own API, and judges the answer.
//!
//! A payout with the label `invoice-7` is stuck. The API lists one payout for `invoice-7`. It is this
//! client's, it is younger than the attempt, and its status is `paid`. So the request is done.
//!
//! A label can repeat, so a lookup by label needs exactly one record, created while the service may
//! have worked on the attempt. That time ends with a 500, and otherwise five minutes after the
//! gateway has stopped waiting. A record with the upstream key may be created at any later time.
//!
//! No answer shows the opposite. A request that the API does not list may still wait in a queue.

use std::time::Duration;

use jiff::Timestamp;
use latchkey_api::questions::Answer;
use latchkey_core::doubt::{Evidence, MatchBy, TimeRange};
use latchkey_core::fingerprint::MASK;
use latchkey_core::request::find_key::may_be_altered;
use latchkey_core::request::login::json_field;
use latchkey_core::time::{SECOND, StoreTime};
use serde_json::Value;

use super::answer::printable;
use crate::http::client::PrivateAuthorities;
use crate::time_text::rfc3339;
use crate::webhooks::{Caller, Lookup, Slot, WebhookSecrets};

/// How far a service's clock may be ahead. A record from further in the future has a wrong zone or
/// clock, so it may be an old one.
const CLOCKS_DIFFER: Duration = Duration::from_secs(5);

/// A greater Unix time counts milliseconds.
const UNIX_SECONDS_MAX: f64 = 1e11;

/// The request to find.
#[derive(Clone, Copy, Debug)]
pub struct Wanted<'a> {
    /// The key's label.
    pub label: &'a str,
    /// The idempotency key that the service got.
    pub upstream_key: &'a str,
    /// The key's client.
    pub client: &'a str,
    /// When the key's last attempt began.
    pub began: StoreTime,
    /// Until when the service may have worked on that attempt.
    pub ended: StoreTime,
}

/// What a lookup has shown. Each text is for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// The API has a finished record of this request.
    Done(Evidence),
    /// The API lists no record.
    Nothing,
    /// The API lists something that does not prove the request done.
    Unclear(String),
    /// The key cannot be looked up, also not later.
    NoUrl(String),
    /// The call has failed, or its response is no list of records.
    NoAnswer(String),
}

impl Found {
    /// The answer for the key's history, and its detail.
    #[must_use]
    pub fn describe(&self) -> (Answer, String) {
        match self {
            Self::Done(_) => {
                (Answer::Done, "The API has a finished record of this request.".into())
            }
            Self::Nothing => {
                (Answer::NotFound, "That proves nothing: the request may still take effect.".into())
            }
            Self::Unclear(why) | Self::NoUrl(why) => (Answer::Unclear, printable(why)),
            Self::NoAnswer(why) => (Answer::NoAnswer, printable(why)),
        }
    }
}

/// Looks a key up as a server does, for `latchkey lookup-test`.
pub async fn try_lookup(
    lookup: &Lookup,
    wanted: Wanted<'_>,
    authorities: PrivateAuthorities,
    now: StoreTime,
) -> Found {
    let caller = Caller::new(WebhookSecrets::default()).trusting(authorities);
    find(&caller, lookup, wanted, || now).await
}

pub(crate) async fn find(
    caller: &Caller,
    lookup: &Lookup,
    mut wanted: Wanted<'_>,
    now: impl Fn() -> StoreTime,
) -> Found {
    if let Some(realm) = &lookup.realm {
        match wanted.client.strip_prefix(realm.as_str()).and_then(|rest| rest.strip_prefix(':')) {
            Some(name) => wanted.client = name,
            None => return Found::NoUrl(format!("The key's client is not in the realm {realm}.")),
        }
    }
    // "Not found" would mislead if we asked for another text than the service has got.
    let is_label_altered = lookup.url.has(Slot::Label) && may_be_altered(wanted.label);
    if is_label_altered || (lookup.url.has(Slot::Client) && wanted.client.starts_with(MASK)) {
        return Found::NoUrl("The key's label or client is stored shortened or hidden.".to_owned());
    }
    let url = match lookup.url.fill(|slot| wanted.text(slot)) {
        Ok(url) => url,
        Err(why) => return Found::NoUrl(why),
    };

    let response = match lookup.credential() {
        Ok(credential) => caller.get(lookup.address(), &url, credential).await,
        Err(why) => return Found::NoAnswer(format!("The server {why}.")),
    };
    match response {
        Ok(response) => judge(lookup, wanted, response.status, &response.body, now()),
        Err(error) => Found::NoAnswer(format!("There is no response to read: {error}.")),
    }
}

fn judge(lookup: &Lookup, wanted: Wanted<'_>, status: u16, body: &[u8], now: StoreTime) -> Found {
    match status {
        200 => {}
        // From a list, a 404 means a wrong URL.
        404 if lookup.url.names_one_record() => return Found::Nothing,
        _ => return Found::NoAnswer(format!("The API has answered with status {status}.")),
    }
    let Ok(answer) = serde_json::from_slice::<Value>(body) else {
        return Found::NoAnswer("The API's answer is not JSON.".to_owned());
    };

    let records = match lookup.records.as_ref().map_or(Some(&answer), |path| field(&answer, path)) {
        Some(Value::Array(records)) => records.as_slice(),
        Some(record @ Value::Object(_)) => std::slice::from_ref(record),
        Some(Value::Null) => &[],
        Some(_) | None => {
            return Found::NoAnswer("The API's answer has no records where `records` says.".into());
        }
    };
    match records {
        [] => Found::Nothing,
        [record] => {
            evidence_in(record, lookup, wanted, now).map_or_else(Found::Unclear, Found::Done)
        }
        several => Found::Unclear(format!("The API has {} records, and not one.", several.len())),
    }
}

/// What `record` proves, or why it does not prove that the `wanted` request is done.
fn evidence_in(
    record: &Value,
    lookup: &Lookup,
    wanted: Wanted<'_>,
    now: StoreTime,
) -> Result<Evidence, String> {
    let value_of = |path: &str| {
        field(record, path).ok_or_else(|| format!("The record has no field `{path}`."))
    };

    for (slot, path) in &lookup.names {
        let value = value_of(path)?;
        let text = wanted.text(*slot);
        let is_same_number = value.as_number().is_some_and(|number| number.to_string() == text);
        if text.is_empty() || !(value.as_str() == Some(text) || is_same_number) {
            return Err(format!("The record's `{path}` is not this key's {}.", slot.noun()));
        }
    }

    // An upstream key repeats too, if its client uses a key again after that has expired.
    let created = time_of(value_of(&lookup.created)?)
        .ok_or_else(|| format!("The record's `{}` is no time with a zone.", lookup.created))?;
    let at = rfc3339(created.earliest);
    let by_label = lookup.url.has(Slot::Label);
    if created.latest < wanted.began {
        return Err(format!("The record was created at {at}, before the attempt began."));
    }
    if created.earliest > now.plus(CLOCKS_DIFFER) {
        return Err(format!("The record's time is in the future: {at}."));
    }
    // A later record with the label may be the next instalment, made without a key.
    if by_label && created.earliest > wanted.ended.plus(CLOCKS_DIFFER) {
        return Err(format!("The record was created at {at}, after the attempt had ended."));
    }

    for (path, expected) in &lookup.done {
        let value = value_of(path)?;
        let allowed = expected.as_array().map_or(std::slice::from_ref(expected), Vec::as_slice);
        if !allowed.contains(value) {
            return Err(format!("The record is not done: its `{path}` is {value}."));
        }
    }

    Ok(Evidence {
        names_key_by: if by_label { MatchBy::Label } else { MatchBy::UpstreamKey },
        line_time: Some(created),
        payment_began: None,
        exported_at: None,
        // A lookup by label always compares the client. The record may be another rule's work.
        is_limited_to_client: by_label,
        is_limited_to_rule: false,
        is_other_operation: false,
        earlier_payments: 0,
    })
}

impl<'a> Wanted<'a> {
    const fn text(self, slot: Slot) -> &'a str {
        match slot {
            Slot::Label => self.label,
            Slot::UpstreamKey => self.upstream_key,
            Slot::Client => self.client,
        }
    }
}

fn field<'v>(parent: &'v Value, path: &str) -> Option<&'v Value> {
    json_field(parent, &path.split('.').map(str::to_owned).collect::<Vec<_>>())
}

/// The times that a Unix time, or a text such as `2026-05-04 14:02:11Z`, can stand for.
fn time_of(value: &Value) -> Option<TimeRange> {
    let (at_us, is_in_seconds) = match value.as_f64() {
        Some(millis) if millis > UNIX_SECONDS_MAX => ((millis * 1e3) as u64, false),
        Some(seconds) => ((seconds * 1e6) as u64, !value.is_f64()),
        None => {
            let text = value.as_str()?;
            let at: Timestamp = text.parse().ok()?;
            (at.as_microsecond().try_into().ok()?, !text.contains('.'))
        }
    };

    let precision = if is_in_seconds { SECOND } else { Duration::from_millis(1) };
    Some(TimeRange {
        earliest: StoreTime(at_us),
        latest: StoreTime(at_us).plus(precision - Duration::from_micros(1)),
    })
}
