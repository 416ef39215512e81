//! What a change needs from the key's record: its names, and the encrypted response.

use std::time::Duration;

use latchkey_api::audit::{Action, RecordedResponse};
use latchkey_api::operations::SeenKey;
use latchkey_core::identity::Identity;
use latchkey_core::operation::OperatorEvent;
use latchkey_core::record::Outcome;
use latchkey_core::seal::Sealed;
use tokio::time::{Instant, timeout_at};

use super::super::Admin;
use super::super::access::Actor;
use super::super::problem::ApiResult;
use super::What;

/// The time limit for reading keys before or after a change. Browsers give up after 15 s in total.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// How many keys are read at once. Records may hold large responses.
pub(crate) const READ_AT_ONCE: usize = 16;

/// A change to one key, which was not made yet.
pub(crate) struct Change {
    pub(super) identity: Identity,
    pub(super) seen: SeenKey,
    pub(super) event: OperatorEvent,
    pub(super) action: Action,
    pub(super) force: bool,
    pub(super) status: Option<u16>,
    pub(super) response: Option<RecordedResponse>,
    pub(super) label: Option<String>,
    /// The label, or else the key. A completed record no longer has the key.
    pub(super) name: String,
}

/// Prepares `what` for one key. If only its names are needed, it does without them after `deadline`.
pub(crate) async fn prepare(
    admin: &Admin,
    actor: &Actor,
    (identity, seen): (Identity, SeenKey),
    what: &What,
    deadline: Instant,
) -> ApiResult<Change> {
    let names = async || timeout_at(deadline, admin.driver.get(identity)).await.ok()?.ok()?;
    let (record, event) = match what {
        What::Release { force } => (names().await, OperatorEvent::Release { force: *force }),
        What::Forget => (names().await, OperatorEvent::Forget),
        What::Resolve { outcome, force } => {
            let record = admin.driver.get(identity).await?;
            let outcome = match &record {
                Some(it) => {
                    admin.settings.secrets.seal(actor, &identity, it, outcome.clone()).await?
                }
                // There is nothing to change, so this is never stored.
                None => Sealed { status: outcome.status(), ..Sealed::default() },
            };
            (record, OperatorEvent::Resolve { outcome, force: *force })
        }
    };
    let subject = record.map(|it| it.subject).unwrap_or_default();
    let label = Some(subject.label).filter(|it| !it.is_empty());
    let (name, (action, force)) = (label.clone().unwrap_or(subject.key), what.action());
    let response = if let What::Resolve { outcome, .. } = what {
        super::supplied::recorded(outcome)
    } else {
        None
    };
    Ok(Change {
        identity,
        seen,
        event,
        action,
        force,
        status: what.status(),
        response,
        label,
        name,
    })
}

/// Fails as resolving the key would, if the server or the token lacks the gateways' secret.
pub(crate) async fn check_secret(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> ApiResult<()> {
    let Some(record) = admin.driver.get(identity).await? else { return Ok(()) };
    let outcome = Outcome::Tombstone { status: 200, location: None };
    admin.settings.secrets.seal(actor, &identity, &record, outcome).await.map(drop)
}
