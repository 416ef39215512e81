//! What servers have found last, for operators.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use latchkey_core::hex;
use latchkey_core::key::identity::framed_digest;
use latchkey_core::observe::Finding;
use latchkey_core::time::StoreTime;
use latchkey_core::wire::state_v1::Observation;
use serde::{Deserialize, Serialize};

use crate::statistics::{Statistic, Width};
use crate::tables::buffered::Mergeable;

/// A finding stays as long as the statistics that count it.
pub(super) const KEPT_US: u64 = Width::Minute.kept_s() * 1_000_000;

/// The most findings: a few screens of them. The oldest makes room.
pub const LISTED_MAX: usize = 512;

/// What a rule would have done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum What {
    /// It ran twice. The rule would have prevented that.
    Prevented,
    /// It ran twice. The rule would have allowed that.
    Allowed,
    /// It ran after an error. The rule would have returned the error again, or held the key.
    Blocked,
    /// It has a new key or none, and looks like a retry.
    Alike,
    /// Its key belongs to a different request.
    KeyReused,
    /// The rule would have rejected it for another reason.
    Rejected,
}

/// A finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// What the rule would have done.
    pub what: What,
    /// The namespace.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The client.
    pub client: String,
    /// Method and path.
    pub request: String,
    /// The id of the last such request.
    pub request_id: String,
    /// The id of the other run of this request. Empty if there is none.
    pub other_request_id: String,
    /// Why the rule would have rejected it, as the access log says it. Empty for the others.
    pub rejected: String,
    /// Whether Envoy's own retries ran it twice. This is no variant of [`What`], because older servers
    /// could then not read the list.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resent: bool,
    /// How often it was found.
    pub count: u64,
    /// When it was found last, in µs.
    pub last_at_us: u64,
}

/// What has led to a finding.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause<'a> {
    /// The request alone.
    Request,
    /// Envoy has sent the request more than once.
    EnvoysRetry,
    /// The requests with these ids.
    TwoRequests { earlier: &'a str, later: &'a str },
}

/// An entry for each request, or for all rejected requests of a client with the same path and reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct List(BTreeMap<String, Listed>);

// === impl What ===

impl What {
    pub(super) const fn statistic(self) -> Statistic {
        match self {
            Self::Prevented => Statistic::ObservedPrevented,
            Self::Allowed => Statistic::ObservedAllowed,
            Self::Blocked => Statistic::ObservedBlocked,
            Self::Alike => Statistic::ObservedAlike,
            Self::KeyReused => Statistic::ObservedReused,
            Self::Rejected => Statistic::ObservedRejected,
        }
    }
}

impl From<Finding> for What {
    fn from(finding: Finding) -> Self {
        match finding {
            Finding::Prevented => Self::Prevented,
            Finding::Allowed => Self::Allowed,
            Finding::Blocked => Self::Blocked,
            Finding::Alike => Self::Alike,
            Finding::KeyReused => Self::KeyReused,
        }
    }
}

// === impl List ===

impl List {
    pub(super) fn add(
        &mut self,
        now: StoreTime,
        what: What,
        namespace: &str,
        observation: &Observation,
        cause: Cause<'_>,
    ) {
        let Observation { rule, client, request, rejected, name, .. } = observation;
        let rejected = if what == What::Rejected { rejected.as_str() } else { "" };
        let name =
            if rejected.is_empty() { name.clone() } else { (rejected.to_owned() + request).into() };
        let resent = cause == Cause::EnvoysRetry;
        let statistic = if resent { Statistic::ObservedResent } else { what.statistic() };
        let kind = [statistic.position() as u8];
        let (other_request_id, request_id) = match cause {
            Cause::Request | Cause::EnvoysRetry => ("", observation.request_id.as_str()),
            Cause::TwoRequests { earlier, later } => (earlier, later),
        };
        let key =
            framed_digest([&kind, namespace.as_bytes(), rule.as_bytes(), client.as_bytes(), &name]);
        let listed = Listed {
            what,
            namespace: namespace.to_owned(),
            rule: rule.clone(),
            client: client.clone(),
            request: request.clone(),
            request_id: request_id.to_owned(),
            other_request_id: other_request_id.to_owned(),
            rejected: rejected.to_owned(),
            resent,
            count: 1,
            last_at_us: now.0,
        };
        self.put(hex::encode(&key[..12]), listed);
    }

    fn put(&mut self, key: String, mut listed: Listed) {
        listed.count += self.0.get(&key).map_or(0, |it| it.count);
        self.0.insert(key, listed);
        if self.0.len() > LISTED_MAX {
            // Clients can make up any number of paths, but no duplicates.
            let oldest =
                self.0.iter().min_by_key(|(_, it)| (it.what != What::Rejected, it.last_at_us));
            oldest.map(|(key, _)| key.clone()).map(|key| self.0.remove(&key));
        }
    }

    pub(super) fn list(self) -> Vec<Listed> {
        let mut list: Vec<_> = self.0.into_values().collect();
        list.sort_by_key(|it| Reverse(it.last_at_us));
        list
    }
}

impl Mergeable for List {
    const KIND: &str = "observations";

    fn merge(&mut self, later: &Self, now: StoreTime) {
        self.0.retain(|_, it| now.since(StoreTime(it.last_at_us)) <= KEPT_US);
        later.0.iter().for_each(|(key, listed)| self.put(key.clone(), listed.clone()));
    }

    fn until(&self, now: StoreTime) -> StoreTime {
        now.plus(KEPT_US)
    }

    fn delay_s(&self) -> u64 {
        2
    }
}
