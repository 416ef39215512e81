//! What clients saw of one key or order, and whether that fits the ledger.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Instant;

use latchkey_tests::client::Request;
use latchkey_tests::payments::Execution;
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, pay, pay_without_key};
use latchkey_tests::{questions, second_tab};

/// How many keys the clients of one order take turns with.
const KEYS_PER_ORDER: usize = 3;

#[derive(Debug)]
pub(crate) struct History {
    pub(crate) name: String,
    path: String,
    requests: usize,
    pub(crate) began: Instant,
    /// When a client first got a response that ends its retries, or else the late answer after that.
    pub(crate) settled: Option<Instant>,
    seen: Vec<Seen>,
    /// The last answer that asked for a retry, to explain a key that never gets a result.
    last_retry: String,
}

#[derive(Debug, PartialEq, Eq)]
enum Seen {
    /// With the payment's number in the ledger.
    Paid(i64),
    PaidButUnstored(i64),
    Stuck,
    Unexpected(String),
}

impl History {
    pub(crate) fn new(name: String, path: String) -> Self {
        Self {
            name,
            path,
            requests: 0,
            began: Instant::now(),
            settled: None,
            seen: Vec::new(),
            last_retry: String::new(),
        }
    }

    fn next_request(&mut self) -> Request {
        self.requests += 1;
        if !self.path.starts_with(second_tab::BOOK) {
            return pay(&self.path, &self.name);
        }
        let key = format!("{}-{}", self.name, self.requests % KEYS_PER_ORDER);
        pay_without_key(&self.path, &self.name).key(&key)
    }

    /// Sends the payment to all `gateways` at once. Returns whether a response ends the retries.
    pub(crate) async fn send(&mut self, gateways: &[SocketAddr]) -> bool {
        let requests: Vec<_> =
            gateways.iter().map(|gateway| (self.next_request(), *gateway)).collect();
        let responses =
            futures_util::future::join_all(requests.iter().map(|(request, to)| request.send(*to)));
        let mut seen = Vec::new();
        for response in responses.await.into_iter().flatten() {
            let id = || response.json()["id"].as_i64().unwrap_or(-1);
            let is_stored = response.header("idempotency-status").is_none();
            let is_final = response.header("x-should-retry") != Some("true");
            seen.push(match (response.status, response.problem().as_deref()) {
                (201, _) if is_stored => Seen::Paid(id()),
                (201, _) => Seen::PaidButUnstored(id()),
                (409, Some(OUTCOME_UNKNOWN | "idempotency-attempts-exhausted")) if is_final => {
                    Seen::Stuck
                }
                (409 | 429 | 500..=504, _) => {
                    self.last_retry = response.to_string();
                    continue;
                }
                _ => Seen::Unexpected(response.to_string()),
            });
        }
        // Requests at once have no order.
        seen.sort_by_key(|it| matches!(it, Seen::Paid(_)));
        let ends = seen.iter().any(|it| !matches!(it, Seen::PaidButUnstored(_)));
        self.settled = self.settled.or(ends.then(Instant::now));
        let was_answered_late = self.was_answered_late();
        self.seen.extend(seen);
        if self.was_answered_late() && !was_answered_late {
            self.settled = Some(Instant::now());
        }
        ends
    }

    /// Whether the key was stuck, and then got its result without an operator.
    pub(crate) fn was_answered_late(&self) -> bool {
        let mut since_stuck = self.seen.iter().skip_while(|it| **it != Seen::Stuck);
        since_stuck.any(|it| matches!(it, Seen::Paid(_)))
    }

    /// The promise of `docs/guarantees.md` that is broken, if any.
    pub(crate) fn violation(
        &self,
        ledger: &[Execution],
        may_be_lost: bool,
    ) -> Option<&'static str> {
        let paid: BTreeSet<_> = ledger.iter().filter(|it| it.paid).map(|it| it.id).collect();
        let is_wrong = |seen: &Seen| match seen {
            Seen::Paid(id) | Seen::PaidButUnstored(id) => !paid.contains(id),
            Seen::Stuck => false,
            Seen::Unexpected(_) => true,
        };
        let mut since_paid = self.seen.iter().skip_while(|it| !matches!(it, Seen::Paid(_)));
        let changed = since_paid.next().is_some_and(|first| since_paid.any(|it| it != first));
        let fences: BTreeSet<_> = ledger.iter().map(|it| it.fence).collect();
        let holds = !self.path.starts_with("/orders");
        let asks = self.path.starts_with(questions::BOOK);
        let has_one_key = !self.path.starts_with(second_tab::BOOK);
        let is_stuck = self.seen.last() == Some(&Seen::Stuck);
        let promises = [
            (self.seen.iter().any(is_wrong), "a response that is not this payment's"),
            (
                has_one_key && ledger.iter().any(|it| it.key != ledger[0].key),
                "two keys for the service",
            ),
            (fences.len() < ledger.len(), "one claim was sent twice"),
            (holds && paid.len() > 1 && !may_be_lost, "paid twice under hold"),
            (asks && is_stuck && !may_be_lost, "left for a person under ask"),
            (changed && !may_be_lost, "a final result has changed"),
        ];
        promises.into_iter().find_map(|(is_broken, what)| is_broken.then_some(what))
    }
}
