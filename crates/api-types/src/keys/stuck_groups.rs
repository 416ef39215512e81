//! Sorts stuck keys into groups that probably have one cause, such as a bad deploy. An operator can
//! then decide a whole group, and leave alone the keys that got stuck for another reason.
//!
//! The keys of a group have the same rule, host and endpoint, and their last attempts have failed in the
//! same way, without a long pause in between. Nothing is stored: the server groups the keys of a
//! list, and a confirmation groups those of its selection.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::endpoint::{RequestLine, common_pattern, without_ids};
use super::query::KeyQuery;
use super::requests::on_host;
use super::summary::{Cause, KeyState, KeySummary};
use crate::Open;
use crate::text::{count, many, span};
use crate::time::StoreTime;

/// A pause ends a group if it is this many times as long as the usual gap between its keys. So a
/// quiet service's incident stays in one piece, and a busy service's has sharp edges.
const PAUSE_GAPS: u32 = 20;
/// A shorter pause never ends a group, because clients send in bursts.
const PAUSE_MIN: Duration = Duration::from_secs(30);
/// A longer pause always does.
const PAUSE_MAX: Duration = Duration::from_mins(5);

/// Why keys with [`StuckGroup::earlier_unknown`] stand apart.
pub const EARLIER_UNKNOWN: &str =
    "An earlier attempt of these keys may have gone through, whatever happened to the last one.";

/// Stuck keys with one endpoint, one status or cause, and one period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StuckGroup {
    /// The keys' namespace.
    pub namespace: String,
    /// Their rule.
    pub rule: String,
    /// Their requests' method. Empty if the rule does not store requests.
    pub method: String,
    /// Their requests' path, with `{id}` for ids that differ. Empty if the rule does not store requests.
    pub path: String,
    /// Their requests' host, if other groups have another one. Empty if it was not stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Why their last attempts ended without a result. None if they are still running.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Cause>))]
    pub cause: Option<Open<Cause>>,
    /// The status that their last attempts got, if any.
    pub status: Option<u16>,
    /// Whether an attempt before the last one may have had an effect.
    pub earlier_unknown: bool,
    /// When the first of their last attempts began, in µs since the Unix epoch.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub from_us: StoreTime,
    /// When the latest of them began.
    #[cfg_attr(feature = "openapi", schema(value_type = u64))]
    pub until_us: StoreTime,
    /// How many keys the group has.
    pub keys: usize,
    /// How many of them cannot be released yet, because the service may still be working.
    pub must_wait: usize,
    /// When the last of these can be released, in µs since the Unix epoch. None if that is not known.
    #[cfg_attr(feature = "openapi", schema(value_type = Option<u64>))]
    pub wait_until_us: Option<StoreTime>,
}

/// What the keys of a group have in common, apart from their period.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Failure<'a> {
    namespace: &'a str,
    rule: &'a str,
    host: &'a str,
    method: &'a str,
    endpoint: String,
    cause: Option<&'static str>,
    status: Option<u16>,
    earlier_unknown: bool,
}

impl<'a> Failure<'a> {
    fn of(key: &'a KeySummary) -> Self {
        let request = RequestLine::parse(&key.request);
        Self {
            namespace: &key.namespace,
            rule: &key.rule,
            host: &key.host,
            method: request.method,
            endpoint: without_ids(request.path),
            cause: key.cause.map(|cause| cause.name()),
            status: key.error_status(),
            earlier_unknown: key.earlier_unknown,
        }
    }
}

/// The groups of those `keys` that are stuck. The largest comes first, and then the latest.
pub fn stuck_groups<'a>(keys: impl IntoIterator<Item = &'a KeySummary>) -> Vec<StuckGroup> {
    let mut by_failure = BTreeMap::<_, Vec<_>>::new();
    for key in keys.into_iter().filter(|key| key.stuck) {
        by_failure.entry(Failure::of(key)).or_default().push(key);
    }

    let mut groups = Vec::new();
    for mut keys in by_failure.into_values() {
        keys.sort_unstable_by_key(|key| key.attempt_at_us);
        for period in split_at_pauses(&keys, PAUSE_MAX) {
            let pause = usual_gap(period).saturating_mul(PAUSE_GAPS).max(PAUSE_MIN);
            groups.extend(split_at_pauses(period, pause).filter_map(StuckGroup::of));
        }
    }

    // Most services have one host, which needs no mention.
    if groups.windows(2).all(|pair| pair[0].host == pair[1].host) {
        groups.iter_mut().for_each(|group| group.host = None);
    }

    groups.sort_by_key(|group| Reverse((group.keys, group.until_us)));
    groups
}

/// Splits sorted `keys` wherever no attempt has begun for longer than `pause`.
fn split_at_pauses<'a, 'key>(
    keys: &'a [&'key KeySummary],
    pause: Duration,
) -> impl Iterator<Item = &'a [&'key KeySummary]> {
    keys.chunk_by(move |earlier, later| later.attempt_at_us.since(earlier.attempt_at_us) <= pause)
}

/// The lower quartile of the gaps between sorted `keys`. Unlike the median, it stays short if a few
/// scattered older keys come before a small incident.
fn usual_gap(keys: &[&KeySummary]) -> Duration {
    let mut gaps: Vec<_> =
        keys.windows(2).map(|pair| pair[1].attempt_at_us.since(pair[0].attempt_at_us)).collect();
    gaps.sort_unstable();
    gaps.get(gaps.len() / 4).copied().unwrap_or_default()
}

impl StuckGroup {
    /// The group of `keys`, which have one [`Failure`] and are sorted by their last attempts.
    fn of(keys: &[&KeySummary]) -> Option<Self> {
        let first = keys.first()?;
        let last = keys.last()?;
        let paths = keys.iter().map(|key| RequestLine::parse(&key.request).path);

        Some(Self {
            namespace: first.namespace.clone(),
            rule: first.rule.clone(),
            method: RequestLine::parse(&first.request).method.to_owned(),
            path: common_pattern(paths),
            host: Some(first.host.clone()),
            cause: first.cause,
            status: first.error_status(),
            earlier_unknown: first.earlier_unknown,
            from_us: first.attempt_at_us,
            until_us: last.attempt_at_us,
            keys: keys.len(),
            must_wait: keys.iter().filter(|key| key.must_wait()).count(),
            wait_until_us: keys.iter().filter_map(|key| key.may_run_until_us).max(),
        })
    }

    /// The query for exactly the keys of this group. `list` is the query of the list that has the
    /// group. Its other filters, such as a client, still apply.
    #[must_use]
    pub fn query(&self, list: &KeyQuery) -> KeyQuery {
        let is_running = self.cause.is_none();
        KeyQuery {
            stuck: Some(true),
            namespace: Some(self.namespace.clone()),
            rule: Some(self.rule.clone()),
            method: Some(self.method.clone()),
            // An id that all paths share can be personal data, and a query gets into logs.
            path: Some(without_ids(&self.path)),
            host: self.host.clone().or_else(|| list.host.clone()),
            state: if is_running { Some(KeyState::InProgress) } else { list.state },
            status: self.status,
            // A status implies its cause.
            cause: if self.status.is_some() { None } else { self.cause.and_then(Open::known) },
            earlier_unknown: Some(self.earlier_unknown),
            from_us: Some(self.from_us),
            until_us: Some(self.until_us),
            page: None,
            ..list.clone()
        }
    }

    /// Whether `self` is the `earlier` group, which may have gained or lost keys since.
    #[must_use]
    pub fn continues(&self, earlier: &Self) -> bool {
        let without_period = |group: &Self| KeyQuery {
            from_us: None,
            until_us: None,
            ..group.query(&KeyQuery::default())
        };
        let periods_overlap = self.from_us <= earlier.until_us && earlier.from_us <= self.until_us;
        periods_overlap && without_period(self) == without_period(earlier)
    }

    /// The endpoint for people, such as `POST /v1/messages`, or else the rule.
    #[must_use]
    pub fn endpoint(&self) -> String {
        if self.method.is_empty() {
            return format!("Rule {}", self.rule);
        }
        on_host(&format!("{} {}", self.method, self.path), self.host.as_deref().unwrap_or_default())
    }

    /// How the last attempts ended, such as `500` or `No response`.
    #[must_use]
    pub fn failure(&self) -> String {
        match (self.status, self.cause) {
            (Some(status), _) => status.to_string(),
            (None, Some(cause)) => cause.text(Cause::label).to_owned(),
            (None, None) => "Running for too long".to_owned(),
        }
    }

    /// The period, such as `15:23 to 15:24`. `time` writes a time for people.
    pub fn period(&self, time: impl Fn(StoreTime) -> String) -> String {
        let from = time(self.from_us);
        let until = time(self.until_us);
        if from == until { from } else { format!("{from} to {until}") }
    }

    /// For example `POST /v1/messages, 500, 15:23 to 15:24, 128 keys`.
    pub fn title(&self, time: impl Fn(StoreTime) -> String) -> String {
        let keys = many(self.keys as u64, "key");
        format!("{}, {}, {}, {keys}", self.endpoint(), self.failure(), self.period(time))
    }

    /// How many keys cannot be released at `now`, in a sentence. `None` if all can.
    #[must_use]
    pub fn waiting(&self, now: StoreTime) -> Option<String> {
        if self.must_wait == 0 {
            return None;
        }

        let how_long = match self.wait_until_us {
            Some(until) => format!(" for up to {}", span(until.since(now))),
            None => String::new(),
        };
        Some(format!(
            "{} of them must wait{how_long}, because your service may still be working.",
            count(self.must_wait as u64)
        ))
    }
}
