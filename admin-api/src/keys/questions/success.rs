//! Writes into a key's record that the service has called its request a success.
//!
//! This comes before the key is resolved, because resolving can fail or wait for a second person.
//! Until then, the record raises a warning (a doubt) against letting a retry run.
//!
//! If the success shows that a client may have paid twice, it counts as a *suspected duplicate*,
//! which operators see in a list. A *label* is a business reference, such as an order number.

use latchkey_core::doubt::has_other_key_paid;
use latchkey_core::operation::{Event, Operation, OperatorEvent, Seen};
use latchkey_core::record::FinalKind;
use latchkey_core::transition::duplicates::Finding;
use latchkey_state::duplicates::Duplicate;
use latchkey_state::{Incident, IncidentKind, StoreError};

use crate::Admin;
use crate::auth::scope::Scope;
use crate::keys::doubts::{Search, other_keys};
use crate::questions::history::AskedAttempt;

const DECIDED_OTHERWISE: &str = "The request may have run twice, because the key was released, \
    deleted or resolved as failed before this answer came.";

const PAID_TWICE: &str = "The request may have run twice, because another key with its label has \
    succeeded too, or is running.";

/// Stores the success in the key's record, and then checks whether another key with its label has
/// paid too. Returns a warning for operators if it is a suspected duplicate, and otherwise `None`.
pub(super) async fn note(
    admin: &Admin,
    attempt: &AskedAttempt<'_>,
    status: u16,
    kind: FinalKind,
) -> Result<Option<&'static str>, StoreError> {
    // The other keys are read only after this first write.
    let is_order_paid_twice = false;
    let was_decided_otherwise =
        store_success(admin, attempt, status, kind, is_order_paid_twice).await?;
    if was_decided_otherwise {
        return Ok(Some(DECIDED_OTHERWISE));
    }

    // Two keys with one label can get their answers at once. Each writes before it looks, so one
    // sees the other.
    let keys = [(attempt.identity, attempt.record)];
    let others = other_keys(admin, &Scope::ALL, &keys, Search::LabelHistories).await;
    let is_paid_twice =
        kind.is_success() && others.iter().any(|others| has_other_key_paid(attempt.record, others));
    if is_paid_twice && store_success(admin, attempt, status, kind, is_paid_twice).await? {
        return Ok(Some(PAID_TWICE));
    }
    Ok(None)
}

/// Writes the success into the record, and reports the incidents that this causes. Returns whether
/// one of them is a suspected duplicate.
async fn store_success(
    admin: &Admin,
    attempt: &AskedAttempt<'_>,
    status: u16,
    kind: FinalKind,
    is_order_paid_twice: bool,
) -> Result<bool, StoreError> {
    let record = attempt.record;
    let seen = Seen { fence: record.fence, revision: record.revision };
    let event =
        OperatorEvent::NoteDone { execution: record.execution, status, kind, is_order_paid_twice };
    let operation =
        Operation { identity: attempt.identity, event: Event::Operator { seen, event } };
    let mut applied = admin.driver.apply(vec![operation]).await?;

    for result in applied.results {
        let reply = result?;
        // The key may have been deleted while the service was asked. Then no record can store the
        // success, and the key's next retry runs, or has run.
        if let Some(finding) =
            Finding::of_unnoted_done(&reply, record.fence, is_order_paid_twice, applied.now)
        {
            let kind = IncidentKind::SuspectedDuplicate;
            let incident = Incident::new(attempt.identity, &record.subject, kind);
            incident.log();
            applied.incidents.push(incident);
            // The driver has no record from which it could write the entry.
            let duplicate = Duplicate::new(attempt.identity, record, finding);
            admin.driver.bookkeeping().duplicates.note(vec![duplicate]).await;
        }
    }

    admin.endpoint.note_incidents(applied.now, &applied.incidents);
    Ok(applied.incidents.iter().any(|incident| incident.kind == IncidentKind::SuspectedDuplicate))
}
