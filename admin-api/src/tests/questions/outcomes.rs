//! A server reads a "done" and an operator's result with the `outcomes` that came with the claim.

use latchkey_core::record::FinalKind::{self, Declined, Pending, Succeeded};
use latchkey_core::record::{OnAmbiguous, State};
use serde_json::{Value, json};

use super::{ask, hold_claim, record, says, start};
use crate::tests::keys::approvals::change;
use crate::tests::world::{World, claim};

async fn hold(world: &World) {
    let outcomes = json!({
        "succeeded": [302, { "body:result": "Paid" }],
        "pending": [{ "body:result": "Redirect" }],
        "declined": [{ "status": [200, 500], "body:result": "Refused" }],
    });
    let mut claim = claim("a", OnAmbiguous::Ask, 1);
    claim.subject.outcomes = Some(outcomes.to_string().into());
    hold_claim(world, claim).await;
}

/// `None` if the key waits for a person, and knows of no success.
async fn result(world: &World) -> Option<FinalKind> {
    let record = record(world, "a").await;
    let kind = if let State::Completed { outcome, .. } = &record.state {
        Some(outcome.kind)
    } else {
        None
    };
    assert!(kind.is_some_and(FinalKind::is_success) || record.known_success().is_none());
    kind
}

fn body(result: &str) -> String {
    json!({ "result": result }).to_string()
}

#[tokio::test]
async fn a_response_in_done_means_what_it_means_at_the_gateway() {
    for (response, expected) in [
        (json!({ "status": 200, "body": body("Paid") }), Some(Succeeded)),
        (json!({ "status": 200, "body": body("Redirect") }), Some(Pending)),
        (json!({ "status": 200, "body": body("Refused") }), Some(Declined)),
        (json!({ "status": 500, "body": body("Refused") }), Some(Declined)),
        (
            json!({ "status": 200, "body": body("Paid"), "headers": { "idempotency-outcome": "declined" } }),
            Some(Declined),
        ),
        (json!({ "status": 302 }), Some(Succeeded)),
        (Value::Null, Some(Succeeded)),
        (json!({ "status": 200, "body": body("Error") }), None),
        (json!({ "status": 200, "body": { "result": "Refused" } }), None),
        (json!({ "status": 200 }), None),
    ] {
        let (world, mut asker, _service) =
            start(json!({ "answer": "done", "response": response })).await;
        hold(&world).await;
        ask(&mut asker).await;
        assert_eq!(result(&world).await, expected, "{response}");
    }
}

#[tokio::test]
async fn the_rule_never_turns_an_operators_payment_into_a_decline() {
    let with =
        |result| json!({ "status": 200, "response": { "headers": [], "body": body(result) } });
    for (call, expected) in [
        (json!({ "status": 200 }), Some(Succeeded)),
        (json!({ "status": 302 }), Some(Succeeded)),
        (with("Redirect"), Some(Pending)),
        (with("Refused"), None),
    ] {
        let (world, ..) = start(says("still_working")).await;
        hold(&world).await;
        change(&world, "resolve", call.clone()).await;
        assert_eq!(result(&world).await, expected, "{call}");
    }
}
