//! Requests of any client and rule, and how they end.

use std::time::Duration;

use latchkey_core::key::identity::Identity;
use latchkey_core::operation::{Claim, Fail, FailKind, FilterEvent, Reply, Ticket, Timing};
use latchkey_core::record::{FinalKind, OnAmbiguous};
use serde_json::Value;

use super::super::world::{World, claim, fail, outcome};

/// How an attempt ends for the gateway.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Status(u16),
    /// The connection broke, so the key is held.
    Lost,
    /// The key is held, and the service may go on working.
    TimedOut,
}

/// A request of `acme` under the rule `payments`.
pub(super) fn request(key: &str, order: &str) -> Claim {
    let mut request = claim(key, OnAmbiguous::Hold, 1);
    order.clone_into(&mut request.subject.label);
    request
}

/// Sends `request` through the gateway. Returns whether it may run.
pub(super) async fn send(world: &World, request: &Claim, end: End) -> bool {
    let replies = world.gateway(vec![FilterEvent::Claim(request.clone())]).await;
    let Some(Reply::Claimed(claimed)) = replies.into_iter().next() else { return false };
    world.gateway(vec![report(request.ticket(claimed), end)]).await;
    true
}

fn report(ticket: Ticket, end: End) -> FilterEvent {
    let lost = fail(&ticket, FailKind::Ambiguous);
    match end {
        End::Status(status) => {
            let mut outcome = outcome(&ticket.subject.key);
            (outcome.status, outcome.kind) = (status, FinalKind::of(status, None));
            FilterEvent::Complete { ticket, outcome }
        }
        End::Lost => FilterEvent::Fail(lost),
        End::TimedOut => {
            let timing = Timing::TimedOut { listens: Duration::from_secs(10) };
            FilterEvent::Fail(Fail { status: None, timing, ..lost })
        }
    }
}

pub(super) async fn state_of(world: &World, request: &Claim) -> Value {
    world.get(&format!("/keys/{}", Identity::of(&request.subject).to_hex())).await["state"].take()
}
