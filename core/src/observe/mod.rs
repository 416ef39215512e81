//! What a rule would have done with requests that it only observes.
//!
//! A gateway reports each request after its response. The store keeps one run of each request
//! ([`PastRun`]), and others are compared with it. Under a rule with `once_per`, [`order`] also compares the
//! requests of each order.

pub mod order;

use serde::{Deserialize, Serialize};

use crate::bounds::TTL_MAX_S;
use crate::config::{Execute, Rule, UnkeyedRetries};
use crate::hex;
use crate::http::classify::{Meaning, Origin, Route, UpstreamResponse, meaning, origin};
use crate::key::identity::{Identity, framed_digest};
use crate::operation::FailKind;
use crate::record::mark::{Mark, MarkKind, Stored};
use crate::record::{OnAmbiguous, Record, State, Strangers};
use crate::retention::strangers::{Leftover, of_final_error};
use crate::time::StoreTime;
use crate::wire::state_v1::{Observation, OrderResult};

/// Two equal requests without a common key look like a retry if they are no further apart. Clients retry
/// within seconds, and people order the same thing again after minutes.
pub const ALIKE_US: u64 = 60_000_000;

/// A run of a request, as the store keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PastRun {
    /// When it ended.
    at_us: u64,
    /// Its id in the gateway's log.
    pub request_id: String,
    fingerprint: String,
    failed: bool,
    may_rerun: bool,
    /// The identity of its key, if it is kept by its content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    /// The start of the digest of its method and body. Empty without a key, or from an older filter.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    content: String,
    /// Whether the same request may follow its response to another address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    redirects: bool,
}

/// What a rule would have done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Finding {
    /// It ran twice. The rule would have prevented that.
    Prevented,
    /// It ran twice. The rule would have let it, because the first result was unknown.
    Allowed,
    /// It ran after an error. The rule would have returned the error again, or held the key.
    Blocked,
    /// It has no key or a new one, and looks like a retry of a request that ran.
    Alike,
    /// Its key belongs to a different request. The rule would have rejected it.
    KeyReused,
}

/// Two runs of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// Whether the second one ended last.
    pub is_later: bool,
    /// What the later one is, if the rule would have done anything.
    pub finding: Option<Finding>,
    /// Whether the second one takes the place of the one that is kept.
    pub replaces: bool,
}

/// Notes what the upstream did, by its response through Envoy's router.
///
/// A request ran if it succeeded, or if there is no response. An error may hide a success, but usually
/// the request did not run.
pub fn note_outcome(observation: &mut Observation, response: &UpstreamResponse<'_>, rule: &Rule) {
    let origin = origin(Route::Internal, response);
    let is_unsent =
        response.attempts.is_none_or(|attempts| attempts.is_empty() || attempts == b"0");
    if is_unsent && !matches!(origin, Origin::Filter(_)) {
        return;
    }
    let on_ambiguous = rule.terms.on_ambiguous;
    let order_result = match meaning(origin, response, on_ambiguous, &rule.statuses) {
        Meaning::Failed(
            FailKind::NeverSent | FailKind::Retryable | FailKind::SendAgain | FailKind::Unavailable,
        ) => return,
        Meaning::Failed(FailKind::Ambiguous) => {
            // Only an attached execution ends if its client hangs up.
            let hung_up = response.details.is_some_and(crate::http::classify::is_ended_by_client);
            let goes_on = hung_up && rule.execute != Execute::Attached;
            observation.may_rerun = on_ambiguous == OnAmbiguous::Reexecute && !goes_on;
            OrderResult::Unknown
        }
        Meaning::Final => {
            let status = response.status.unwrap_or(0);
            // A mark keeps only the status, by which a 200 with `declined` would be a success.
            let status = if response.is_said_declined() && status < 400 { 402 } else { status };
            observation.status = status.into();
            order::final_result(status, response.is_said_declined())
        }
    };
    observation.failed = matches!(origin, Origin::Upstream(400..) | Origin::Filter(400..))
        || order_result == OrderResult::Declined;
    if let Some(order) = &mut observation.order {
        order.set_result(order_result);
    }
    // After an error, only a key can keep a retry from running.
    let has_key = !observation.fingerprint.is_empty();
    observation.ran = !observation.failed || has_key && !observation.may_rerun;
    observation.resent = is_resent(response);
    let passes_unguarded =
        !has_key && observation.order.is_none() && observation.rejected.is_empty();
    observation.may_resend = passes_unguarded && rule.unkeyed_retries == UnkeyedRetries::Keep;
}

/// Whether Envoy's own retries or hedging have sent the request to the service more than once.
///
/// Envoy tells filters the number of attempts, but only the fate of the last one: a retry after a 500 and
/// a retry after a refused connection look the same. If the last attempt was not sent either, the service
/// was most likely down for all of them.
fn is_resent(response: &UpstreamResponse<'_>) -> bool {
    let was_retried = response.attempts.is_some_and(|it| !matches!(it, b"" | b"0" | b"1"));
    let last_attempt = UpstreamResponse { attempts: Some(b"1"), ..*response };
    was_retried && origin(Route::Internal, &last_attempt) != Origin::NeverSent
}

/// What the rule would have done about Envoy's own retries of this request, if there were any.
#[must_use]
pub const fn of_resending(run: &Observation) -> Option<Finding> {
    match (run.resent, run.may_resend) {
        (false, _) => None,
        (true, false) => Some(Finding::Prevented),
        (true, true) => Some(Finding::Allowed),
    }
}

/// Whether statistics count this `finding` about `run`. A client's retry that Envoy has also sent twice
/// is one request that ran twice, and [`of_resending`] has counted it.
#[must_use]
pub const fn is_counted(finding: Finding, run: &Observation) -> bool {
    !(run.resent && matches!(finding, Finding::Prevented | Finding::Allowed))
}

/// The name of a request without a key: its client and its content.
#[must_use]
pub fn name_by_content(client: &Identity, fingerprint: &[u8; 32]) -> [u8; 32] {
    framed_digest([&client.0[..], fingerprint])
}

/// A run with a key, named by its content as if it had none. After an error, a new key is right.
#[must_use]
pub fn by_content(run: &Observation) -> Option<Observation> {
    (!run.failed && !run.other_name.is_empty()).then(|| Observation {
        name: run.other_name.clone(),
        other_name: run.name.clone(),
        fingerprint: Vec::new(),
        content: Vec::new(),
        ..run.clone()
    })
}

/// Compares a run with the one that is kept. Reports of two gateways come in any order.
#[must_use]
pub fn compare(kept: &PastRun, run: &PastRun, kept_us: u64) -> Comparison {
    let is_later = run.at_us >= kept.at_us;
    let (first, later) = if is_later { (kept, run) } else { (run, kept) };
    // Runs with one key are compared under the name of that key.
    let has_same_key = kept.key.is_some() && kept.key == run.key;
    if has_same_key || later.at_us - first.at_us > kept_us {
        return Comparison { finding: None, is_later, replaces: is_later };
    }
    if are_hops(kept, run) {
        // The last hop does the work, so later runs are compared with it.
        return Comparison { finding: None, is_later, replaces: kept.redirects && !run.redirects };
    }
    let finding = if first.fingerprint != later.fingerprint {
        Some(Finding::KeyReused)
    } else if later.failed {
        None
    } else if first.failed {
        Some(Finding::Blocked)
    } else if first.fingerprint.is_empty() {
        Some(Finding::Alike)
    } else if first.may_rerun {
        Some(Finding::Allowed)
    } else {
        Some(Finding::Prevented)
    };
    let goes_on = [Finding::Allowed, Finding::Blocked, Finding::Alike];
    let replaces = is_later && finding.is_some_and(|finding| goes_on.contains(&finding));
    Comparison { finding, is_later, replaces }
}

/// Whether two runs of a key are different hops of one request, as `POST /pay` with a 307 and `POST /pay/`.
///
/// Reports come in any order, and only one run is kept. So the addresses between two hops are unknown, and
/// the content decides.
fn are_hops(one: &PastRun, other: &PastRun) -> bool {
    let has_same_content = !one.content.is_empty() && one.content == other.content;
    let are_different_hops = if one.redirects && other.redirects {
        one.fingerprint != other.fingerprint
    } else {
        one.redirects || other.redirects
    };
    has_same_content && are_different_hops
}

/// How long a run counts.
#[must_use]
pub fn kept_us(observation: &Observation) -> u64 {
    if observation.fingerprint.is_empty() { ALIKE_US } else { observation.ttl_us }
}

/// What to write under the key's name, which holds `found`, so that rules that enforce know of the run.
#[must_use]
pub fn mark(
    found: Option<&Stored>,
    namespace: &str,
    run: &Observation,
    now: StoreTime,
) -> Option<Mark> {
    let status = u16::try_from(run.status).ok().filter(|it| (200..600).contains(it));
    let is_success = |status: Option<u16>| status.is_some_and(|it| it < 400);
    // A gateway of one namespace must not replace what another has stored.
    let is_free = match found {
        None => true,
        Some(Stored::Record(it)) => {
            let may_run = matches!(it.state, State::Retryable { .. }) || now > it.expires_at();
            may_run && it.subject.namespace == namespace
        }
        Some(Stored::Mark(it)) if now > it.until => true,
        Some(Stored::Mark(it)) => {
            let failed =
                matches!(it.kind, MarkKind::Observed { status, .. } if !is_success(status));
            failed && is_success(status) && it.counts(namespace, now)
        }
    };
    let (namespace, fingerprint) = (namespace.to_owned(), run.fingerprint.clone());
    let until = now.plus(run.ttl_us.min(TTL_MAX_S * 1_000_000));
    is_free.then_some(Mark { until, kind: MarkKind::Observed { namespace, fingerprint, status } })
}

// === impl PastRun ===

impl PastRun {
    /// The run that a rule has guarded, unless it did nothing or has expired.
    #[must_use]
    pub fn guarded(record: Record, later: &Self) -> Option<Self> {
        let (failed, may_rerun) = match &record.state {
            _ if later.at_us > record.expires_at().0 => return None,
            State::Completed { outcome, .. } => (outcome.status >= 400, false),
            State::InProgress { .. } | State::Held { .. } => (false, false),
            State::Retryable { unknown: true, released: false, .. } => (false, true),
            State::Retryable { .. } => return None,
        };
        let fingerprint = hex::encode(&record.candidate.fingerprint.digest);
        // The record has a retention of its own, so its age does not matter.
        Some(Self {
            at_us: later.at_us,
            request_id: record.subject.request_id,
            fingerprint,
            failed,
            may_rerun,
            key: None,
            content: String::new(),
            redirects: false,
        })
    }

    /// `observation` was reported at `now`, and its request ran.
    #[must_use]
    pub fn new(observation: &Observation, now: StoreTime) -> Self {
        let key = observation.other_name.get(..32).filter(|_| observation.fingerprint.is_empty());
        Self {
            at_us: now.0.saturating_sub(observation.ago_us),
            request_id: observation.request_id.clone(),
            fingerprint: hex::encode(&observation.fingerprint),
            failed: observation.failed,
            may_rerun: observation.may_rerun,
            key: key.map(hex::encode),
            content: observation.content.get(..8).map(hex::encode).unwrap_or_default(),
            redirects: observation.redirects,
        }
    }
}

/// How many runs like `run` a rule that only observes may store. `None` if there is no limit.
#[must_use]
pub fn observed_runs_max(run: &Observation) -> Option<u32> {
    let strangers = Strangers::from(run.strangers?);
    let leftover = match u16::try_from(run.status).unwrap_or(0) {
        0 if run.may_rerun => Leftover::Failed,
        0 => Leftover::Held,
        1..400 => return None,
        status => of_final_error(status),
    };
    strangers.limits(leftover).then_some(strangers.keys_max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn rule(on_ambiguous: &str) -> Rule {
        let json = serde_json::json!({
            "namespace": "test",
            "secrets": [{ "id": "1", "env": "SECRET" }],
            "state": { "cluster": "latchkey" },
            "mode": "observe",
            "rules": [{
                "name": "payments", "client": { "fixed": "all" }, "execute": { "direct": true },
                "on_ambiguous": on_ambiguous,
            }],
        });
        Config::from_json(json.to_string().as_bytes()).unwrap().rules.remove(0)
    }

    /// Whether it ran, failed, and may run again.
    fn outcome(rule: &Rule, status: u16, details: &str, attempts: &str) -> [bool; 3] {
        let response = UpstreamResponse {
            status: Some(status).filter(|status| *status > 0),
            details: Some(details.as_bytes()),
            attempts: Some(attempts.as_bytes()),
            ..UpstreamResponse::default()
        };
        let mut observation = Observation { fingerprint: vec![1], ..Observation::default() };
        note_outcome(&mut observation, &response, rule);
        [observation.ran, observation.failed, observation.may_rerun]
    }

    #[test]
    fn an_outcome_is_what_the_rule_would_make_of_it() {
        let (hold, again) = (rule("hold"), rule("reexecute"));
        let (nothing, ran, failed) = ([false; 3], [true, false, false], [true, true, false]);
        assert_eq!(outcome(&hold, 201, "via_upstream", "1"), ran);
        assert_eq!(outcome(&hold, 402, "via_upstream", "1"), failed);
        assert_eq!(outcome(&hold, 429, "via_upstream", "1"), nothing);
        assert_eq!(outcome(&hold, 500, "via_upstream", "1"), failed);
        assert_eq!(outcome(&again, 500, "via_upstream", "1"), [false, true, true]);
        assert_eq!(outcome(&hold, 504, "response_timeout", "1"), ran);
        assert_eq!(outcome(&again, 504, "response_timeout", "1"), [true, false, true]);
        assert_eq!(outcome(&hold, 503, "no_healthy_upstream", "1"), nothing);
        assert_eq!(outcome(&hold, 423, "via_upstream", "1"), nothing);
        assert_eq!(outcome(&hold, 404, "route_not_found", "0"), nothing);
        assert_eq!(outcome(&hold, 201, "lua_response", "0"), ran);
        assert_eq!(outcome(&hold, 503, "lua_response", "0"), failed);
    }

    #[test]
    fn only_a_success_pays_an_order() {
        use OrderResult::{Declined, Paid, Unknown, Unspecified};
        let rule = Rule { unkeyed_retries: UnkeyedRetries::Keep, ..rule("hold") };
        for (status, said, expected) in [
            (201, None, Paid),
            (202, None, Paid),
            (303, None, Paid),
            (200, Some("declined"), Declined),
            (402, None, Declined),
            (200, Some("ambiguous"), Unknown),
            (302, None, Unknown),
            (409, None, Unknown),
            (500, None, Unknown),
            (307, None, Unspecified),
            (429, None, Unspecified),
        ] {
            let response = UpstreamResponse {
                status: Some(status),
                details: Some(b"via_upstream"),
                attempts: Some(b"1"),
                outcome: said.map(str::as_bytes),
                ..UpstreamResponse::default()
            };
            let mut run = Observation { order: Some(<_>::default()), ..Observation::default() };
            note_outcome(&mut run, &response, &rule);
            assert_eq!(order::result(&run), expected, "{status} {said:?}");
            assert!(expected != Declined || run.failed && run.status >= 400, "{status} {said:?}");
            assert!(!run.may_resend, "the rule guards an order's request without a key");
        }
    }

    #[test]
    fn a_client_that_hangs_up_does_not_end_a_detached_execution() {
        let rule = rule("reexecute");
        let hung_up = "downstream_remote_disconnect";
        assert_eq!(outcome(&rule, 0, hung_up, "1"), [true, false, false]);
        assert_eq!(outcome(&rule, 0, hung_up, ""), [false; 3], "before it was sent");
    }

    #[test]
    fn envoys_retries_count_if_the_last_attempt_may_have_run() {
        let found = |status: u16, details: &str, attempts: &str| {
            let response = UpstreamResponse {
                status: Some(status),
                details: Some(details.as_bytes()),
                attempts: Some(attempts.as_bytes()),
                ..UpstreamResponse::default()
            };
            let mut observation = Observation::default();
            note_outcome(&mut observation, &response, &rule("hold"));
            of_resending(&observation)
        };
        for (status, details) in
            [(201, "via_upstream"), (500, "via_upstream"), (504, "response_timeout")]
        {
            assert_eq!(found(status, details, "1"), None, "{status}");
            assert_eq!(found(status, details, "12"), Some(Finding::Prevented), "{status}");
        }
        let refused = "upstream_reset_before_response_started{remote_connection_failure}";
        assert_eq!(found(503, refused, "3"), None);
        assert_eq!(found(429, "via_upstream", "3"), None);
    }

    fn past(at_us: u64, change: impl FnOnce(&mut PastRun)) -> PastRun {
        let observation = Observation { fingerprint: vec![1], ago_us: 5, ..Observation::default() };
        let mut past = PastRun::new(&observation, StoreTime(at_us + 5));
        change(&mut past);
        past
    }

    fn found(one: &PastRun, other: &PastRun) -> Option<Finding> {
        let found = compare(one, other, 100).finding;
        assert_eq!(found, compare(other, one, 100).finding, "the order of reports does not matter");
        found
    }

    #[test]
    fn a_later_run_is_a_duplicate_while_the_rule_keeps_its_key() {
        let first = past(10, |_| ());
        assert_eq!(found(&first, &past(110, |_| ())), Some(Finding::Prevented));
        assert_eq!(found(&first, &past(111, |_| ())), None);
        assert_eq!(found(&first, &past(11, |it| it.failed = true)), None);
        assert_eq!(found(&first, &past(11, |it| it.fingerprint.clear())), Some(Finding::KeyReused));
        assert_eq!(found(&past(9, |it| it.may_rerun = true), &first), Some(Finding::Allowed));
        assert_eq!(found(&past(9, |it| it.failed = true), &first), Some(Finding::Blocked));
        let unkeyed = |at_us| past(at_us, |it| it.fingerprint.clear());
        assert_eq!(found(&unkeyed(9), &unkeyed(10)), Some(Finding::Alike));
    }

    #[test]
    fn the_hops_of_a_redirect_are_one_request() {
        let hop = |at_us, address: &str, content: &str, redirects| {
            past(at_us, |it| {
                (it.fingerprint, it.content) = (address.to_owned(), content.to_owned());
                it.redirects = redirects;
            })
        };
        let (first, last) = (hop(1, "a", "1", true), hop(3, "c", "1", false));
        assert_eq!(found(&first, &hop(2, "b", "1", true)), None);
        assert_eq!(found(&first, &last), None);
        assert!(compare(&first, &last, 100).replaces && !compare(&last, &first, 100).replaces);
        assert_eq!(found(&first, &hop(4, "a", "1", true)), Some(Finding::Prevented));
        assert_eq!(found(&last, &hop(4, "c", "1", false)), Some(Finding::Prevented));
        assert_eq!(found(&first, &hop(4, "c", "2", false)), Some(Finding::KeyReused));
        assert_eq!(found(&last, &hop(4, "d", "1", false)), Some(Finding::KeyReused));
    }

    #[test]
    fn a_run_that_the_rule_would_have_allowed_is_the_next_ones_first() {
        let (lost, success) = (past(1, |it| it.may_rerun = true), past(2, |_| ()));
        assert!(compare(&lost, &success, 100).replaces);
        assert!(!compare(&success, &lost, 100).replaces, "it is older");
        assert!(!compare(&success, &past(3, |_| ()), 100).replaces);
    }
}
