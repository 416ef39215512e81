//! Audits changes to anything other than keys: logs the intent, makes the change, and logs the
//! outcome.

use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_core::time::StoreTime;

use crate::http::problem::{ApiError, ApiResult};
use crate::{Actor, Admin, audit};

/// What a change is, in the words of its [`AuditEntry`].
pub(crate) struct About {
    pub(crate) action: Action,
    /// The id of what is changed.
    pub(crate) subject: String,
    /// What people call the subject.
    pub(crate) label: String,
}

/// Runs `change` between two entries of the audit log. If the intent cannot be written, `change`
/// does not run. If `change` fails, the log has only its intent.
pub(crate) async fn audited<T, E: Into<ApiError>>(
    admin: &Admin,
    actor: &Actor,
    reason: &str,
    About { action, subject, label }: About,
    change: impl Future<Output = Result<T, E>>,
) -> ApiResult<T> {
    let intent = AuditEntry {
        reason: audit::reason(reason)?.to_owned(),
        subject: Some(subject),
        label: Some(label),
        ..audit::entry(&admin.driver, actor, action)
    };
    audited_as(admin, intent, change).await
}

/// As [`audited`], with an intent that the caller has filled in.
pub(crate) async fn audited_as<T, E: Into<ApiError>>(
    Admin { driver, log, .. }: &Admin,
    entry: AuditEntry,
    change: impl Future<Output = Result<T, E>>,
) -> ApiResult<T> {
    // The outcome's entry refers to the intent by this number.
    let intent = log.append(std::slice::from_ref(&entry)).await?.pop();
    let changed = change.await.map_err(Into::into)?;
    let at_us = driver.moment().now.0;
    let outcome = AuditEntry { phase: Phase::Outcome, intent, at_us: StoreTime(at_us), ..entry };
    if let Err(error) = log.append(&[outcome]).await {
        tracing::error!(intent, %error, "an outcome may be missing in the audit log");
    }
    Ok(changed)
}
