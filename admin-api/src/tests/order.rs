//! Order 1001 under a rule with `once_per`, as a gateway pays it.

use std::cell::Cell;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, FailKind, FilterEvent, Reply, Ticket};
use latchkey_core::record::order::OrderDigest;
use latchkey_core::record::{ExecutionId, OnAmbiguous, Outcome, Response, Sealed, SubjectKind};
use latchkey_core::seal::Lock;
use serde_json::{Value, json};

use super::world::{SECOND_US, World, claim, fail, secret};

pub(super) struct Order {
    pub(super) world: World,
    pub(super) second_person: bool,
    pub(super) executions: Cell<u128>,
}

impl Order {
    pub(super) async fn start() -> Self {
        Self { world: World::start().await, second_person: false, executions: Cell::new(0) }
    }

    /// A new request with the client's `key`, which may be empty.
    fn request(&self, key: &str) -> Claim {
        let mut claim = claim("any", OnAmbiguous::Hold, 1);
        self.executions.set(self.executions.get() + 1);
        claim.execution = ExecutionId(self.executions.get().to_be_bytes());
        claim.deliveries = vec![[0; 32]];
        claim.terms.second_person = self.second_person;
        let subject = &mut claim.subject;
        (subject.key, subject.label) = (key.to_owned(), "1001".to_owned());
        subject.request_id = format!("request-{}", self.executions.get());
        subject.kind = SubjectKind::order(OrderDigest::new(None, &[b"1001".to_vec()]));
        let name = Identity::of_key(subject).unwrap_or_else(|| Identity::of(subject));
        claim.candidates[0].upstream_key = secret().upstream_key(&name);
        claim
    }

    pub(super) fn identity(&self) -> Identity {
        Identity::of(&self.request("").subject)
    }

    pub(super) async fn pass(&self, seconds: u64) {
        for _ in 0..seconds {
            self.world.clock.advance(SECOND_US);
            self.world.driver.ping().await.unwrap();
        }
    }

    /// Sends a request a second later. Returns its ticket if it runs.
    pub(super) async fn send(&self, key: &str) -> Option<Ticket> {
        self.pass(1).await;
        let claim = self.request(key);
        let reply = self.world.gateway(vec![FilterEvent::Claim(claim.clone())]).await.remove(0);
        let Reply::Claimed(claimed) = reply else { return None };
        Some(claim.ticket(claimed))
    }

    pub(super) async fn answer(&self, ticket: Ticket, status: u16) {
        let (identity, fingerprint) = (&self.identity(), &ticket.candidate.fingerprint);
        let lock = Lock { identity, key: ticket.subject.lock_key(), fingerprint };
        let response = Response::new(status, Vec::new(), br#"{"id": 17}"#.to_vec());
        let sealed = lock.seal(&[secret()], [1; 16], Outcome::Response(response)).unwrap();
        let outcome = Sealed { shows_no_work: true, ..sealed };
        self.world.gateway(vec![FilterEvent::Complete { ticket, outcome }]).await;
    }

    /// A try that gets `status`. Returns its upstream key.
    pub(super) async fn finish(&self, key: &str, status: u16) -> String {
        let ticket = self.send(key).await.expect("the request runs");
        let upstream_key = ticket.candidate.upstream_key.clone();
        self.answer(ticket, status).await;
        upstream_key
    }

    /// A try whose outcome is unknown. Returns its upstream key.
    pub(super) async fn hold(&self, key: &str) -> String {
        let ticket = self.send(key).await.expect("the request runs");
        self.world.gateway(vec![FilterEvent::Fail(fail(&ticket, FailKind::Ambiguous))]).await;
        ticket.candidate.upstream_key
    }

    pub(super) async fn page(&self) -> Value {
        self.world.get(&format!("/keys/{}", self.identity().to_hex())).await
    }

    /// Sends `body` to the order's endpoint `action`, with a reason and the version that its page has.
    pub(super) async fn change(&self, action: &str, body: Value) -> Value {
        self.change_as(&self.world, &self.page().await, action, body).await
    }

    /// The same for the user of `world`, who has `seen` this.
    pub(super) async fn change_as(
        &self,
        world: &World,
        seen: &Value,
        action: &str,
        mut body: Value,
    ) -> Value {
        body["seen"] = json!({ "fence": seen["fence"], "revision": seen["revision"] });
        body["reason"] = json!("a test");
        world.post(&format!("/keys/{}/{action}", self.identity().to_hex()), &body).await.json()
    }
}
