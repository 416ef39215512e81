//! Payments that fail after their 202, as with 3-D Secure. The service then reopens their orders as
//! `docs/shops.md` says, and its calls can come late or twice.

use serde_json::{Value, json};

use crate::ledger::Booking;
use crate::plan::{SECOND, one_of};
use crate::world::{Event, World};

pub(crate) enum PendingEvent {
    /// The payment of this attempt fails.
    Fail { attempt: usize },
    /// A call reaches the admin API. Nobody reads the response to a copy.
    Reopen { key: usize, call: Value, is_copy: bool },
}

impl World {
    pub(crate) fn plan_failure(&mut self, attempt: usize) {
        self.ledger.attempts[attempt].was_pending = true;
        self.ledger.untold_failures += 1;
        let longest_us = one_of(&mut self.random, [1, 30]) * SECOND;
        self.within(longest_us, Event::Pending(PendingEvent::Fail { attempt }));
    }

    pub(crate) async fn pending_event(&mut self, event: PendingEvent) {
        match event {
            PendingEvent::Fail { attempt } => {
                self.ledger.attempts[attempt].booking = Booking::Declined;
                let key = self.ledger.attempts[attempt].key;
                self.tell(key, "The pending payment fails.");
                let call = self.call_about(key);
                for is_copy in [false, true] {
                    let longest_us = one_of(&mut self.random, [1, 20, 400]) * SECOND;
                    let reopen = PendingEvent::Reopen { key, call: call.clone(), is_copy };
                    self.within(longest_us, Event::Pending(reopen));
                }
            }
            PendingEvent::Reopen { key, call, is_copy } => self.reopen(key, call, is_copy).await,
        }
    }

    fn call_about(&self, key: usize) -> Value {
        json!({
            "upstream_key": self.ledger.keys[key].upstream_key,
            "fence": self.ledger.attempts_of(key).map(|attempt| attempt.fence).max(),
            "reason": "3-D Secure failed",
        })
    }

    async fn reopen(&mut self, key: usize, mut call: Value, is_copy: bool) {
        if let Some(server) = self.reliable_server() {
            let outcome = self.post(server, "/orders/reopen", call.clone()).await["outcome"].take();
            self.tell(key, format!("The service tries to reopen the order: {outcome}."));
            let is_paid = self.ledger.has(key, Booking::Charged);
            match outcome.as_str().unwrap() {
                _ if is_copy => return,
                "reopened" | "already_reopened" => return self.ledger.untold_failures -= 1,
                "changed" if is_paid => return self.ledger.untold_failures -= 1,
                // A person looks at the newer attempt, once that has ended.
                "changed" if !self.ledger.may_still_pay(key) => call = self.call_about(key),
                // A server that has died may have lost the try's place in the search index. The customer tries
                // again, and that brings it back.
                "not_found_yet" => {
                    self.open_tab(self.ledger.keys[key].order, "r", 0);
                }
                _ => {}
            }
        }
        self.within(20 * SECOND, Event::Pending(PendingEvent::Reopen { key, call, is_copy }));
    }
}
