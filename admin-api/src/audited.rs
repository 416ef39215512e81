//! Changes that concern no key, between two entries of the audit log.

use latchkey_api::audit::{Action, AuditEntry, Phase};

use super::problem::{ApiResult, Refusal};
use super::{Actor, Admin, audit};

/// Makes the `change` of `subject`. If that fails, the log has only its intent.
pub(super) async fn audited<T, E: Into<Refusal>>(
    Admin { driver, log, .. }: &Admin,
    (actor, reason): (&Actor, &str),
    (action, subject, label): (Action, String, Option<String>),
    change: impl Future<Output = Result<T, E>>,
) -> ApiResult<T> {
    let reason = audit::reason(reason)?;
    let entry = || AuditEntry {
        reason: reason.to_owned(),
        subject: Some(subject.clone()),
        label: label.clone(),
        ..audit::entry(driver, actor, action)
    };
    let intent = log.append(&[entry()]).await?.pop();
    let changed = change.await.map_err(Into::into)?;
    let outcome = AuditEntry { phase: Phase::Outcome, intent, ..entry() };
    if let Err(error) = log.append(&[outcome]).await {
        tracing::error!(intent, %error, "an outcome may be missing in the audit log");
    }
    Ok(changed)
}
