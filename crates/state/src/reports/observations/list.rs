//! Lists for operators the latest requests that a rule in observe mode let pass, and what enforcing
//! would have done.
//!
//! The server calls each such entry a *finding*. Gateways report requests in any order, so a later
//! report can show that a finding was wrong. The server then adds a *withdrawal*, which cancels
//! that finding's count.

use latchkey_core::hex;
use latchkey_core::key::identity::framed_digest;
use latchkey_core::record::Subject;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::observed::ObservedAs;
use serde::{Deserialize, Serialize};

use super::latest::{LatestList, ListEntry};
use crate::statistics::Statistic;

/// A finding of observe mode: a request, and what its rule would have done if it were enforced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// What the rule would have done if it were enforced.
    pub what: ObservedAs,
    /// The namespace of the gateway that reported the request.
    pub namespace: String,
    /// The rule.
    pub rule: String,
    /// The client.
    pub client: String,
    /// Method and path.
    pub request: String,
    /// The id of the last request with this finding of observe mode.
    pub request_id: String,
    /// The id of the other run of this request. Empty if there is none.
    pub other_request_id: String,
    /// The access log's reason for the rejection, or why observe mode cannot predict the result.
    pub rejected: String,
    /// Whether only Envoy's own retry is known. This is not a variant of [`ObservedAs`], because older
    /// servers could then not parse the stored findings of observe mode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resent: bool,
    /// How often this finding of observe mode occurred.
    pub count: u64,
    /// How much to subtract from `count`, because a gateway's later report has corrected observe
    /// mode's prediction.
    #[serde(default)]
    pub(super) withdrawn: u64,
    /// What the client would have got in enforce mode: an error's code, or `replay`. Empty if the
    /// request would have run, or if that is unknown.
    #[serde(default)]
    pub code: String,
    /// When this finding of observe mode last occurred.
    pub last_at_us: StoreTime,
}

impl Listed {
    /// The first occurrence of a finding about the request that `subject` describes.
    pub(super) fn new(what: ObservedAs, subject: &Subject, now: StoreTime) -> Self {
        let Subject { namespace, rule, client, request, request_id, .. } = subject.clone();
        Self {
            what,
            namespace,
            rule,
            client,
            request,
            request_id,
            other_request_id: String::new(),
            rejected: String::new(),
            code: String::new(),
            resent: false,
            count: 1,
            withdrawn: 0,
            last_at_us: now,
        }
    }

    /// The key of this finding in a [`List`]. Findings with the same key share an entry.
    fn entry_key(&self, name: &[u8]) -> String {
        let Self { what, namespace, rule, client, request, rejected, code, resent, .. } = self;
        // An entry with a reason in `rejected` covers all requests with its method and path.
        let grouped_by = if rejected.is_empty() { name } else { request.as_bytes() };
        let texts = [namespace, rule, client, rejected, code].map(String::as_bytes);
        let kind = [statistic(*what).position() as u8, u8::from(*resent)];

        let digest = framed_digest([&kind, grouped_by].into_iter().chain(texts));
        hex::encode(&digest[..12])
    }

    /// A negative copy of this finding of observe mode: merging the two cancels the finding's
    /// count.
    pub(super) fn withdrawal(self) -> Self {
        Self { count: 0, withdrawn: self.count, ..self }
    }
}

/// The findings of observe mode: an entry for each request, or for all rejected requests of a
/// client with the same path and reason.
pub(super) type List = LatestList<Listed>;

/// Which of the two stored [`List`]s is meant.
#[derive(Clone, Copy, Debug)]
pub(super) enum ListName {
    /// What enforcing would have done with requests.
    Findings,
    /// The requests whose result observe mode cannot predict.
    CannotTell,
}

impl ListName {
    /// The list's lookup key in the write buffer, from which its name in the store is derived.
    pub(super) const fn subject(self) -> &'static [u8] {
        match self {
            Self::Findings => b"",
            Self::CannotTell => b"cannot tell",
        }
    }
}

/// The statistic that counts the findings of this kind.
pub(super) const fn statistic(what: ObservedAs) -> Statistic {
    match what {
        ObservedAs::Prevented => Statistic::ObservedPrevented,
        ObservedAs::Allowed => Statistic::ObservedAllowed,
        ObservedAs::Blocked => Statistic::ObservedBlocked,
        ObservedAs::Alike => Statistic::ObservedAlike,
        ObservedAs::KeyReused => Statistic::ObservedReused,
        ObservedAs::Rejected => Statistic::ObservedRejected,
    }
}

// === impl List ===

impl List {
    /// Adds a finding of observe mode. `name` is the digest of the key, order or request content
    /// that it is about.
    pub(super) fn add(&mut self, name: &[u8], listed: Listed) {
        self.put(listed.entry_key(name), listed);
    }

    /// The findings with their corrected counts, the latest first. Omits those whose count is 0.
    pub(super) fn list(self) -> Vec<Listed> {
        let mut list = self.into_latest_first();
        list.retain_mut(|listed| {
            listed.count = listed.count.saturating_sub(std::mem::take(&mut listed.withdrawn));
            listed.count > 0
        });
        list
    }
}

impl ListEntry for Listed {
    const KIND: &str = "observations";

    fn last_at(&self) -> StoreTime {
        self.last_at_us
    }

    fn merged_with(self, later: Self) -> Self {
        let count = self.count.saturating_add(later.count);
        let withdrawn = self.withdrawn + later.withdrawn;

        // A correction that only subtracts has the count 0. It does not replace the details of the
        // last request.
        let details = if later.count > 0 { later } else { self };
        Self { count, withdrawn, ..details }
    }

    /// The list of observe mode's findings evicts rejections first: clients can cause them on any
    /// number of paths, and they must not evict duplicates.
    fn is_low_priority(&self) -> bool {
        self.what == ObservedAs::Rejected
    }
}
