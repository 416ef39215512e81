//! Whether a request may pay its order under `once_per`, which allows one successful payment among
//! all its keys.
//!
//! | the order's other keys | the request |
//! |---|---|
//! | none is running or may have paid | runs, after a pause if there were many |
//! | one is running | is a duplicate of a running request |
//! | one is unknown | learns that the outcome is unknown, and the order is [stuck](super::stuck) |
//! | one has succeeded | gets the replay if it is the same request, and otherwise [`Verdict::OrderCompleted`] |
//!
//! If the request's own key has a result, or may have one, its record decides the reply instead.
//!
//! An order has one record for each key. Say that key `a` got 429, key `b` is running, and now `a`
//! is retried. Then the request's *own* record is that of `a`. The *holder* is `b`, because it
//! blocks the order. `b` is also *current*: its record stands for the whole order in the store.
//!
//! In the code, a key's record in an order is a *try*. A try *frees* the order if it is not
//! running, and surely has not paid.

use std::borrow::Cow;
use std::time::Duration;

use super::tries::Tries;
use super::{Decided, stuck};
use crate::fingerprint::{Candidate, later_upstream_key};
use crate::key::identity::Identity;
use crate::operation::{Claim, Reply, Verdict};
use crate::record::counter::Counter;
use crate::record::key_standing::{KeyStanding, Standing};
use crate::record::{Fence, Record, State};
use crate::time::{StoreTime, micros};
use crate::transition::{Env, Safeguard, Step, claim as key_claim, verdict};

/// Backoff starts once more than this many keys have tried to pay an order.
const TRIES_WITHOUT_PAUSE: usize = 8;

/// Quadratic backoff between an order's payments: this pause times the square of the number of
/// payments above `TRIES_WITHOUT_PAUSE`. 3 s after 20 payments, 3 minutes after 100.
const PAUSE_UNIT: Duration = Duration::from_millis(20);

/// Decides `claim` by the table above. Its own key is decided as any key is, and then stopped if it
/// would run while another key blocks the order.
pub(super) fn claim(tries: &mut Tries, claim: &Claim, env: &Env) -> Decided {
    let index = own_index(tries, claim);
    let own = tries.get(index);
    let holder =
        if env.is_enabled(Safeguard::OneTryAtATime) { tries.holder_besides(index) } else { None };

    // A new key, or one that only waits for its retry, has no replay or error of its own to give.
    let has_no_own_verdict = own.is_none_or(|own| {
        own.try_standing() == Standing::WaitsForRetry && !own.knows(claim.execution)
    });
    if has_no_own_verdict && let Some(holder) = holder {
        return turn_away(tries, holder, claim, env);
    }

    let is_current = index.is_some() && index == tries.current();
    let own_claim = as_claim_of(own, is_current, tries.declines(), claim);
    let mut step =
        stuck::as_own_key_sees_it(own.cloned(), |own| key_claim::claim(own, &own_claim, env));

    let begins_attempt = matches!(&step.reply, Reply::Claimed(claimed) if !claimed.repeated);
    if begins_attempt || matches!(step.reply, Reply::NeedsRetryToken(_)) {
        // The own key had no replay or error to give after all, and would run. So the holder stops
        // it too.
        if let Some(holder) = holder {
            return turn_away(tries, holder, claim, env);
        }
        let after = next_try_at(tries).since(env.now);
        if !is_current && after > Duration::ZERO {
            return Decided::not_claimed(Verdict::RetryLater { after });
        }
    }

    if begins_attempt {
        begin_attempt(&mut step, tries.latest_fence());
    }
    tries.change(index, |_| step)
}

/// The index of the claim's own record among the order's per-key records. `None` if `claim` needs a
/// new record.
fn own_index(tries: &Tries, claim: &Claim) -> Option<usize> {
    // Match by execution id first. The network can repeat a claim, and without an idempotency key
    // the copy would look like a new payment after a decline.
    if let Some(index) = tries.index_of(claim.execution) {
        return Some(index);
    }

    let index = tries.last_index(|tried| is_own(tried, claim));
    // A request without a key can retry only the order's current payment. Earlier ones may have
    // other upstream keys.
    if claim.subject.key.is_empty() && index != tries.current() {
        return None;
    }
    index
}

/// Whether `claim` is a retry of `tried`.
///
/// Without a key, the same request is a retry until it is declined. After that, it is a new try.
pub(in crate::transition) fn is_own(tried: &Record, claim: &Claim) -> bool {
    if tried.knows(claim.execution) {
        return true;
    }
    if let Some(key) = tried.try_key() {
        return claim.subjects().any(|subject| Identity::of_key(subject) == Some(key));
    }

    // A duplicate that has waited for the declined request shares its decline, and is no new
    // payment.
    let is_over = tried.try_standing() == Standing::Declined && !claim.waited;
    if !claim.subject.key.is_empty() || is_over {
        return false;
    }

    // The request follows this try's redirect.
    if let State::Completed { outcome, .. } = tried.own_state()
        && let Some(redirect) = &outcome.redirect
        && claim.deliveries.contains(&redirect.to)
    {
        return true;
    }
    let mut requests = tried.hops().iter().map(|hop| &hop.candidate).chain([&tried.candidate]);
    requests.any(|request| is_same_request(claim, request))
}

fn is_same_request(claim: &Claim, stored: &Candidate) -> bool {
    with_upstream_key_of(stored, claim).is_request_of(stored)
}

/// A copy of `claim` with the upstream key (`upstream_key`) of `stored`, because fingerprint
/// settings are compared only between requests with the same upstream key.
pub(in crate::transition) fn with_upstream_key_of(stored: &Candidate, claim: &Claim) -> Claim {
    let mut claim = claim.clone();
    for candidate in &mut claim.candidates {
        if candidate.fingerprint.secret == stored.fingerprint.secret {
            candidate.upstream_key.clone_from(&stored.upstream_key);
        }
    }
    claim
}

/// Adapts the upstream key and the `waited` flag of `claim` to `own`, the claim's record within the
/// order. `declines` counts the order's declined payments.
fn as_claim_of<'c>(
    own: Option<&Record>,
    is_current: bool,
    declines: u32,
    claim: &'c Claim,
) -> Cow<'c, Claim> {
    let mut own_claim = Cow::Borrowed(claim);
    let has_key = !claim.subject.key.is_empty();
    match own {
        Some(own) if !has_key => {
            own_claim = Cow::Owned(with_upstream_key_of(&own.candidate, claim))
        }
        // Use a new upstream key. A service that removes duplicates would answer the old one with
        // the old decline.
        None if !has_key && declines > 0 => {
            for candidate in &mut own_claim.to_mut().candidates {
                candidate.upstream_key = later_upstream_key(&candidate.upstream_key, declines);
            }
        }
        Some(_) | None => {}
    }

    if claim.waited && !is_current {
        // The request has waited for another key to pay the order. That key's failure must not keep
        // it from running.
        own_claim.to_mut().waited = false;
    }
    own_claim
}

/// The backoff after this many `tries` to pay one order.
pub(in crate::transition) const fn pause(tries: usize) -> Duration {
    let further = tries.saturating_sub(TRIES_WITHOUT_PAUSE) as u64;
    Duration::from_micros(further.saturating_pow(2).saturating_mul(micros(PAUSE_UNIT)))
}

/// When the order's backoff ends, so that a key other than its current one may begin an attempt.
fn next_try_at(tries: &Tries) -> StoreTime {
    let pause = pause(tries.count());
    // A fencing token is also the time of its claim.
    let after_pause = if pause > Duration::ZERO {
        StoreTime(tries.latest_fence().0).plus(pause)
    } else {
        StoreTime(0)
    };

    // A new key must not get around the service's `Retry-After`.
    match tries.get(tries.current()).map(|current| &current.state) {
        Some(State::Retryable { not_before, .. }) => after_pause.max(*not_before),
        Some(_) | None => after_pause,
    }
}

/// If `step` grants a new attempt, raises that attempt's fencing token above `latest_fence`.
fn begin_attempt(step: &mut Step, latest_fence: Fence) {
    let (Some(tried), Reply::Claimed(claimed)) = (&mut step.record, &mut step.reply) else {
        return;
    };
    // Fencing tokens rise across all keys of an order, even if the clock stands still.
    tried.fence = tried.fence.max(Fence(latest_fence.0.saturating_add(1)));
    claimed.fence = tried.fence;
}

/// Answers `claim` while another key, at `index`, blocks the order.
fn turn_away(tries: &mut Tries, index: usize, claim: &Claim, env: &Env) -> Decided {
    let Some(holder) = tries.get(Some(index)) else { return Decided::not_claimed(Verdict::Spent) };

    if holder.try_standing() == Standing::Succeeded {
        // Replay only to the same request. Otherwise a replay would confirm a card or an amount
        // that was never charged.
        if !is_same_request(claim, &holder.candidate) {
            let status = KeyStanding::of(holder).status.unwrap_or(200);
            return Decided::not_claimed(Verdict::OrderCompleted { status });
        }
        return Decided::not_claimed(verdict(holder, env));
    }
    if !stuck::needs_person_for_other_keys(holder, env) {
        return Decided::not_claimed(verdict(holder, env));
    }

    // The order must be held for an operator. Only its current key can store that state, and the
    // holder can become current only if the present one surely has not paid. Otherwise reply that
    // the order is held, but write nothing.
    let is_current = Some(index) == tries.current();
    if !is_current && !tries.get(tries.current()).is_some_and(Record::frees_order) {
        return Decided::not_claimed(Verdict::Held { last_status: holder.last_status() });
    }

    let mut held = holder.clone();
    stuck::hold(&mut held, env);
    let reply = Reply::NotClaimed(verdict(&held, env));
    tries.change(Some(index), |_| Step::changed(Some(held), reply).counting(Counter::Holds))
}
