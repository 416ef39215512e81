//! Judges a run by the ledger, and by what clients and operators have seen.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::ledger::{Attempt, Booking};
use crate::plan::{Duplicates, EPOCH_US, EXECUTE_TIMEOUT_US, SECOND};
use crate::service::REFUSED;
use crate::world::World;

/// A claim that began this long before a payment may not know of it.
const CLAIM_US: u64 = SECOND;

/// What `docs/guarantees.md` promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Promise {
    /// A key is charged at most once. A service that only rolls back may charge twice, but not in calls that overlap.
    ChargedOnce,
    /// Under `once_per`, an order is charged at most once, unless its service only rolls back.
    OrderChargedOnce,
    /// Under `once_per`, a customer with a good card can pay an order that is not paid.
    FreeOrderCanBePaid,
    /// A gateway never has two open calls for one key.
    OneOpenCall,
    /// One claim has at most five calls, with one upstream key, and only the last one reaches the service.
    OnlyUnsentCallsRepeat,
    /// While its gateway listens for a late response and reaches the servers, no client is told to give up.
    SlowPaymentIsAwaited,
    NoAttemptAfterSuccess,
    /// A released key does not run after another key has paid its order.
    NoReleasedKeyAfterPayment,
    /// An order with two charges is in the list of duplicates.
    SecondChargeIsListed,
    /// A retry after a release by an operator, a file or the service is in the list of such retries.
    RetryAfterReleaseIsListed,
    /// An answer that contradicts a key's result is in the list of duplicates too.
    ContradictionIsShown,
    /// No client hears a plain decline for a key that is or will be charged, nor for one that an
    /// operator has failed because its order was paid.
    DeclineIsTrue,
    SuccessIsTrue,
    /// All clients of a key get the same stored success.
    OneResult,
    /// When the faults end, every key gets its result, and the gateways have nothing left to do.
    EveryKeyEnds,
    /// Under `ask`, only an order with several keys may need a person, and under `once_per` none does.
    AskingNeedsNoPerson,
    /// An event's sender hears a success or a refusal only if the service has given it to the real event.
    RealSenderHearsItsResult,
    /// A request without the right signature never gets the body of a real event's response.
    ForgerReadsNothing,
    /// A JSON-RPC response has the `id` of the call that gets it.
    ResponseHasItsId,
    /// The admin API counts each request once, by what its client got. A process that dies can lose counts.
    CountsAreTrue,
}

/// What the guarantees exclude.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exception {
    /// A filter cannot cancel a call. So a gateway that has lost its lease keeps its call open, while under
    /// `reexecute` another gateway runs the retry.
    CallOfLostGateway,
    /// Under `reexecute`, a 402 is taken as the key's result. A service that only rolls back does not know
    /// that an earlier attempt has charged.
    DeclineAfterForgottenCharge,
    /// The operator has told Latchkey that an authorised payment is paid. Latchkey can only show the later decline.
    AuthorisedInFile,
    /// A request without a key runs again after a decline, also if that copy was under way before the decline.
    RepeatWithoutKey,
    /// A server lists a second success or a retry after the record has it, so its death can lose that entry.
    EntryOfDeadServer,
    /// A gateway that dies loses the answers that it has not reported.
    AnswerOfDeadGateway,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Breach {
    pub(crate) promise: Promise,
    pub(crate) order: usize,
    pub(crate) text: String,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Judgement {
    pub(crate) breaches: Vec<Breach>,
    pub(crate) exceptions: BTreeMap<Exception, usize>,
    pub(crate) charges: usize,
    pub(crate) listed_duplicates: usize,
    /// The calls that gateways have repeated, and the responses that clients got while a gateway listened.
    pub(crate) repeats: usize,
    pub(crate) responses_while_listening: usize,
    /// The replays in a run with deliveries, and the successes that forgers have got.
    pub(crate) replays: usize,
    pub(crate) confirmations: usize,
}

impl World {
    pub(crate) fn broken(&mut self, promise: Promise, key: usize, what: impl std::fmt::Display) {
        let key = &self.ledger.keys[key];
        let text = format!("{}: {what}", key.name);
        self.judgement.breaches.push(Breach { promise, order: key.order, text });
    }

    fn broken_unless(
        &mut self,
        exception: Option<Exception>,
        promise: Promise,
        key: usize,
        what: &str,
    ) {
        match exception {
            Some(exception) => *self.judgement.exceptions.entry(exception).or_default() += 1,
            None => self.broken(promise, key, what),
        }
    }

    /// A gateway is about to call the service for the claim with this `fence`.
    pub(crate) fn judge_repeat(&mut self, key: usize, fence: u64, upstream_key: &str) {
        let earlier: Vec<_> =
            self.ledger.attempts_of(key).filter(|call| call.fence == fence).collect();
        if earlier.is_empty() {
            return;
        }
        self.judgement.repeats += 1;
        let is_same_key = self.ledger.keys[key].upstream_key == upstream_key;
        if earlier.len() > 4 || !is_same_key || earlier.iter().any(|call| !call.is_refused) {
            self.broken(
                Promise::OnlyUnsentCallsRepeat,
                key,
                format!("its claim had {} calls before", earlier.len()),
            );
        }
    }

    /// A client of `key` has got a response, which may say "unknown, do not retry".
    pub(crate) fn judge_advice(&mut self, key: usize, gives_up: bool) {
        let Some(call) = self.ledger.attempts_of(key).last() else { return };
        let gateway = &self.gateways[call.gateway];
        let is_listening = call.is_running()
            && gateway.is_open(call.call)
            && self.now_us >= call.began_us + EXECUTE_TIMEOUT_US;
        let has_had_trouble = gateway.troubled_at_us.last().is_some_and(|at| *at >= call.began_us);
        if is_listening && !has_had_trouble && self.plan.faults.servers == 0 {
            self.judgement.responses_while_listening += 1;
            if gives_up {
                self.broken(Promise::SlowPaymentIsAwaited, key, "its client was told to give up");
            }
        }
    }

    /// The entries of all pages of a list in the admin API. `path` has a query.
    async fn entries(&self, path: &str) -> Vec<Value> {
        let mut entries = Vec::new();
        let mut page = self.get(0, path).await;
        loop {
            entries.append(page["entries"].as_array_mut().unwrap());
            if page["next"].is_null() {
                return entries;
            }
            let next = page["next"].to_string();
            page = self.get(0, &format!("{path}&before={}", next.trim_matches('"'))).await;
        }
    }

    pub(crate) async fn judge(&mut self) {
        let listed = self.entries("/duplicates?after_release=false").await;
        let released = self.entries("/duplicates?after_release=true").await;
        let audit = self.entries("/audit?limit=500").await;
        self.judgement.listed_duplicates = listed.len();
        for key in 0..self.ledger.keys.len() {
            self.judge_charges(key);
            self.judge_starts(key, &audit, listed.iter().chain(&released));
            self.judge_what_clients_heard(key);
            self.judge_contradictions(key, &listed);
        }
        for order in 0..self.ledger.orders.len() {
            self.judge_list(order, &listed);
            if self.plan.once_per {
                self.judge_order(order);
            }
        }
        self.judge_end().await;
        self.judge_counts().await;
    }

    fn judge_charges(&mut self, key: usize) {
        let charges: Vec<_> =
            self.ledger.attempts_of(key).filter(|it| it.booking == Booking::Charged).collect();
        self.judgement.charges += charges.len();
        let rolls_back = self.plan.duplicates == Duplicates::RolledBack;
        let mut findings = Vec::new();
        for (place, first) in charges.iter().enumerate() {
            for second in &charges[place + 1..] {
                if !rolls_back || second.began_us < first.ended_us {
                    let is_excepted = rolls_back && self.may_have_lost_lease(first, second);
                    let text =
                        format!("attempts {} and {} were charged", first.number, second.number);
                    findings.push((is_excepted.then_some(Exception::CallOfLostGateway), text));
                }
            }
        }
        for (exception, text) in findings {
            self.broken_unless(exception, Promise::ChargedOnce, key, &text);
        }
    }

    fn judge_order(&mut self, order: usize) {
        let charges: Vec<_> =
            self.ledger.charges_of_order(order).map(|charge| charge.key).collect();
        let Some(last_key) = self.ledger.keys.iter().rposition(|key| key.order == order) else {
            return;
        };
        if let Some(second) = charges.iter().find(|key| **key != charges[0]) {
            let exception = charges.iter().find_map(|key| self.forgotten_charge(*key));
            let text = format!("it was charged, and so was {}", self.ledger.keys[charges[0]].name);
            self.broken_unless(exception, Promise::OrderChargedOnce, *second, &text);
        }
        if charges.is_empty() {
            let exception =
                self.is_order_paid_by_file(order).then_some(Exception::AuthorisedInFile);
            self.broken_unless(
                exception,
                Promise::FreeOrderCanBePaid,
                last_key,
                "nothing has paid its order",
            );
        }
    }

    fn is_order_paid_by_file(&self, order: usize) -> bool {
        self.ledger.keys.iter().any(|key| key.order == order && key.is_paid_by_file)
    }

    /// Whether the gateway of `first` could not reach a server before another gateway began `second`.
    fn may_have_lost_lease(&self, first: &Attempt, second: &Attempt) -> bool {
        let troubles = &self.gateways[first.gateway].troubled_at_us;
        first.gateway != second.gateway
            && troubles.iter().any(|at| (first.began_us..=second.began_us).contains(at))
    }

    fn judge_starts<'a>(
        &mut self,
        key: usize,
        audit: &[Value],
        mut entries: impl Iterator<Item = &'a Value>,
    ) {
        let noted = &self.ledger.keys[key];
        // A fence is the time of its claim.
        let Some(last_claim_us) = self.ledger.attempts_of(key).map(|it| it.fence - EPOCH_US).max()
        else {
            return;
        };
        let follows_success = noted.success_stored_at_us.is_some_and(|at_us| at_us < last_claim_us);
        // The audit log has the releases of operators, files and the service.
        let follows_release = audit.iter().any(|entry| {
            entry["outcome"] == "released"
                && entry["key"]["upstream_key"] == noted.upstream_key
                && entry["at_us"].as_u64() < Some(EPOCH_US + last_claim_us)
        });
        let earlier_payer = self
            .ledger
            .charges_of_order(noted.order)
            .find(|charge| charge.key != key && charge.ended_us + CLAIM_US < last_claim_us)
            .map(|charge| charge.key);
        let order = &self.ledger.orders[noted.order];
        let is_listed =
            entries.any(|entry| entry["label"] == order.number && entry["client"] == order.client);
        if follows_release && !is_listed {
            let has_servers_trouble = self.plan.faults.servers > 0;
            let exception = has_servers_trouble.then_some(Exception::EntryOfDeadServer);
            self.broken_unless(
                exception,
                Promise::RetryAfterReleaseIsListed,
                key,
                "it is in no list",
            );
        }
        if follows_success {
            self.broken(
                Promise::NoAttemptAfterSuccess,
                key,
                "its last attempt began after its success was stored",
            );
        }
        if follows_release && let Some(payer) = earlier_payer {
            let text = format!("it ran after {} had paid", self.ledger.keys[payer].name);
            self.broken_unless(
                self.forgotten_charge(payer),
                Promise::NoReleasedKeyAfterPayment,
                key,
                &text,
            );
        }
    }

    /// Set if a service that only rolls back has declined an attempt after it had begun one that it charged.
    fn forgotten_charge(&self, key: usize) -> Option<Exception> {
        let mut attempts = self.ledger.attempts_of(key).map(|attempt| attempt.booking);
        let is_declined_later =
            attempts.any(|it| it == Booking::Charged) && attempts.any(|it| it == Booking::Declined);
        (self.plan.duplicates == Duplicates::RolledBack && is_declined_later)
            .then_some(Exception::DeclineAfterForgottenCharge)
    }

    fn judge_what_clients_heard(&mut self, key: usize) {
        let is_charged = self.ledger.has(key, Booking::Charged);
        let noted = &self.ledger.keys[key];
        let (success, decline) = (noted.heard_success.clone(), noted.heard_decline.clone());
        let (is_paid_by_file, is_failed_for_other_key) =
            (noted.is_paid_by_file, noted.is_failed_for_other_key);
        if noted.receipts.len() > 1 {
            self.broken(Promise::OneResult, key, format!("clients got {:?}", noted.receipts));
        }
        let noted = &self.ledger.keys[key];
        let (order, is_unsent) = (noted.order, noted.is_unsent);
        let is_same_request_charged = self.plan.once_per
            && self
                .ledger
                .charges_of_order(order)
                .any(|it| self.ledger.keys[it.key].card == noted.card);
        if let Some(heard) = success.filter(|_| !is_charged && !is_same_request_charged) {
            let is_order_paid_by_file = self.plan.once_per && self.is_order_paid_by_file(order);
            let exception =
                (is_paid_by_file || is_order_paid_by_file).then_some(Exception::AuthorisedInFile);
            self.broken_unless(
                exception,
                Promise::SuccessIsTrue,
                key,
                &format!("it was not charged, and got {heard}"),
            );
        }
        if self.ledger.keys[key].has_heard_order_completed && is_charged {
            let what = "it was charged, and heard that another request has completed its order";
            let exception = self.forgotten_charge(key);
            self.broken_unless(exception, Promise::DeclineIsTrue, key, what);
        }
        let Some(heard) = decline else { return };
        if is_charged {
            let is_repeat = is_unsent && self.ledger.has(key, Booking::Declined);
            // A decline that the rule's `outcomes` describe counts like a 402.
            let is_decline = heard.contains("(declined)") || heard.contains(REFUSED);
            let forgotten = self.forgotten_charge(key).filter(|_| is_decline);
            let exception = forgotten.or(is_repeat.then_some(Exception::RepeatWithoutKey));
            self.broken_unless(
                exception,
                Promise::DeclineIsTrue,
                key,
                &format!("it was charged, and got {heard}"),
            );
        } else if is_failed_for_other_key {
            let charges = self.ledger.charges_of_order(self.ledger.keys[key].order);
            let exception = charges.filter_map(|charge| self.forgotten_charge(charge.key)).next();
            self.broken_unless(
                exception,
                Promise::DeclineIsTrue,
                key,
                &format!("its order was paid, and it got {heard}"),
            );
        }
    }

    /// A key counts as paid, and a gateway has got the decline of its only attempt.
    fn judge_contradictions(&mut self, key: usize, listed: &[Value]) {
        let noted = &self.ledger.keys[key];
        let attempts: Vec<_> = self.ledger.attempts_of(key).collect();
        let [Attempt { declined_to_gateway_at_us: Some(declined_us), gateway, .. }] = attempts[..]
        else {
            return;
        };
        if noted.is_paid_by_file
            && listed.iter().all(|entry| entry["upstream_key"] != noted.upstream_key)
        {
            let has_died = self.gateways[*gateway].crashed_at_us >= Some(*declined_us);
            let exception = has_died.then_some(Exception::AnswerOfDeadGateway);
            self.broken_unless(
                exception,
                Promise::ContradictionIsShown,
                key,
                "it counts as paid, and its 402 is not listed",
            );
        }
    }

    fn judge_list(&mut self, order: usize, listed: &[Value]) {
        let Some(second) = self.ledger.charges_of_order(order).nth(1).map(|charge| charge.key)
        else {
            return;
        };
        let order = &self.ledger.orders[order];
        if !listed
            .iter()
            .any(|entry| entry["label"] == order.number && entry["client"] == order.client)
        {
            let exception = order.has_lost_server.then_some(Exception::EntryOfDeadServer);
            self.broken_unless(
                exception,
                Promise::SecondChargeIsListed,
                second,
                "it is its order's second charge",
            );
        }
    }

    async fn judge_end(&mut self) {
        if self.ledger.untold_failures > 0 {
            let attempt = self.ledger.attempts.iter().rfind(|it| it.was_pending).unwrap();
            self.broken(Promise::EveryKeyEnds, attempt.key, "the service cannot reopen some order");
        }
        let waiting: Vec<_> =
            self.ledger.tabs.iter().filter(|tab| !tab.is_done).map(|tab| tab.key).collect();
        for key in &waiting {
            self.broken(Promise::EveryKeyEnds, *key, "its client has no result");
        }
        if !waiting.is_empty() {
            return;
        }
        for summary in self.get(0, "/keys").await["keys"].as_array().unwrap() {
            let key = self.ledger.key_named(summary["request_id"].as_str().unwrap());
            // Its client has a success that a gateway could not store, and does not come back.
            let has_crashed = self.gateways.iter().any(|process| process.crashed_at_us.is_some());
            let exception = has_crashed.then_some(Exception::AnswerOfDeadGateway);
            self.broken_unless(
                exception,
                Promise::EveryKeyEnds,
                key,
                &format!("it is still {}", summary["state"]),
            );
        }
        for process in &self.gateways {
            assert!(process.is_at_rest(), "a gateway's executions do not end");
            for root in process.gateway.roots.keys() {
                assert_eq!(
                    process.gateway.envoy.gauges(*root),
                    0,
                    "the gauge still counts executions"
                );
            }
        }
    }
}
