//! Finds the HTTP status behind a finding about a service's 4xx. The statistics do not have it.
//!
//! Servers count the statuses that they store. A status that lets the request run again, such as a
//! 429, is in the key that waits for the retry.

use std::collections::BTreeMap;

use latchkey_api::keys::KeySummary;
use latchkey_core::time::MINUTE_S;
use latchkey_core::transition::stored_error::can_qualify;
use latchkey_state::statistics::{Statistic, Width};

use super::Facts;
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::monitoring::evidence::summary::Failing;
use crate::monitoring::evidence::{Evidence, RECENT_MINUTES};

/// How many requests of a rule got one 4xx in one minute.
pub(super) struct Refusals {
    rule: String,
    status: u16,
    minute_s: u64,
    requests: u64,
    is_stored: bool,
}

/// The stored 4xx in `scope`. A deployment without errors is spared the read.
pub(super) async fn stored(
    admin: &Admin,
    scope: &Scope,
    evidence: &Evidence,
) -> ApiResult<Vec<Refusals>> {
    if !evidence.has_recent_service_errors() {
        return Ok(Vec::new());
    }

    let mut all = Vec::new();
    for group in admin.endpoint.replayed_errors().read(&admin.driver).await? {
        if !scope.has(&group.namespace) || !is_4xx(group.status) {
            continue;
        }
        for (minute_s, requests) in group.stored {
            let rule = group.rule.clone();
            all.push(Refusals { rule, status: group.status, minute_s, requests, is_stored: true });
        }
    }
    Ok(all)
}

/// The 4xx of a `key` without a final result.
pub(super) fn of_open_key(key: &KeySummary) -> Option<Refusals> {
    let status = key.last_status.filter(|status| is_4xx(*status))?;
    let minute_s = Width::Minute.start(key.changed_at_us.unix_s());
    Some(Refusals { rule: key.rule.clone(), status, minute_s, requests: 1, is_stored: false })
}

const fn is_4xx(status: u16) -> bool {
    matches!(status, 400..500)
}

impl Facts {
    /// The status that most of the `failing` requests of `rule` got. `None` if the rule has had so
    /// many other 4xx that they could be the finding's.
    pub(super) fn leading_status(&self, rule: &str, failing: &Failing<'_>) -> Option<u16> {
        let recent_s = self.evidence.now_s.saturating_sub(RECENT_MINUTES * MINUTE_S);
        let from_s = Width::Minute.start(failing.since_s.max(recent_s));

        let mut by_status = BTreeMap::<u16, u64>::new();
        for refusals in &self.refusals {
            if refusals.rule == rule
                && refusals.minute_s >= from_s
                && refusals.may_count_as(failing.leading)
            {
                *by_status.entry(refusals.status).or_default() += refusals.requests;
            }
        }

        let all: u64 = by_status.values().sum();
        let (status, requests) = by_status.into_iter().max_by_key(|(_, requests)| *requests)?;
        let with_other_status = all - requests;
        (2 * with_other_status < failing.failed.min(all)).then_some(status)
    }
}

impl Refusals {
    fn may_count_as(&self, what: Statistic) -> bool {
        // A 409 is stored and a 408 is not, but both leave the outcome unknown.
        let may_have_acted = !can_qualify(self.status);
        if may_have_acted {
            return what == Statistic::Unknown;
        }
        what == if self.is_stored { Statistic::RefusedByService } else { Statistic::NotDone }
    }
}
