//! The handler with which an operator marks requests that may have run twice as checked, with a
//! note.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use latchkey_api::audit::{Action, AuditEntry, AuditedKey, Phase};
use latchkey_api::duplicates::{CheckDuplicates, CheckedDuplicates};
use latchkey_api::keys::operations::{BULK_MAX, OperationOutcome};
use latchkey_api::problem::Code;
use latchkey_state::Name;
use latchkey_state::duplicates::{Check, Duplicate, id_of, name_of};

use super::entries::view;
use crate::auth::extract::Operator;
use crate::http::json::Body;
use crate::http::problem::{ApiError, ApiResult};
use crate::{Actor, Admin, audit};

/// Mark requests that may have run twice as checked
///
/// The entries stay in the list, with your note. An entry that was checked before keeps its first note.
#[utoipa::path(
    post, path = "/duplicates/check", operation_id = "check_duplicates", tag = "operations",
    request_body = CheckDuplicates,
    responses((status = 200, body = CheckedDuplicates), ApiError),
)]
pub(crate) async fn check(
    State(admin): State<Arc<Admin>>,
    Operator(actor): Operator,
    Body(CheckDuplicates { ids, reason }, _memory_permit): Body<CheckDuplicates>,
) -> ApiResult<Json<CheckedDuplicates>> {
    let note = audit::reason(&reason)?;
    let names = names(&ids)?;
    let duplicates = &admin.driver.bookkeeping().duplicates;
    let stored = duplicates.get_all(&names).await?;

    // The audit log gets an intent for each entry before the change, and an outcome after it.
    let mut result = CheckedDuplicates { checked: Vec::new(), checked_before: Vec::new() };
    let mut unchecked_names = Vec::new();
    let mut intents = Vec::new();
    for (name, duplicate) in names.into_iter().zip(stored) {
        let duplicate = allowed(&actor, name, duplicate)?;
        if duplicate.check.is_some() {
            result.checked_before.push(view(name, duplicate));
        } else {
            unchecked_names.push(name);
            intents.push(intent(&admin, &actor, note, duplicate));
        }
    }
    if intents.is_empty() {
        return Ok(Json(result));
    }

    let numbers = admin.log.append(&intents).await?;
    let at = admin.driver.moment().now;
    let own_check = Check { actor: actor.name.clone(), at_us: at, note: note.to_owned() };
    let marked = duplicates.check_all(&unchecked_names, &own_check).await?;

    let mut outcomes = Vec::new();
    let checks = unchecked_names.into_iter().zip(marked);
    for ((name, duplicate), (entry, number)) in checks.zip(intents.into_iter().zip(numbers)) {
        // The audit log has an `outcome` only if the check was not stored.
        let outcome = match duplicate {
            Some(duplicate) if duplicate.check.as_ref() == Some(&own_check) => {
                result.checked.push(view(name, duplicate));
                None
            }
            // Another operator was faster.
            Some(duplicate) => {
                result.checked_before.push(view(name, duplicate));
                Some(OperationOutcome::Changed)
            }
            None => Some(OperationOutcome::NotFound),
        };
        outcomes.push(AuditEntry {
            phase: Phase::Outcome,
            intent: Some(number),
            outcome: outcome.map(Into::into),
            at_us: at,
            ..entry
        });
    }

    if let Err(error) = admin.log.append(&outcomes).await {
        tracing::error!(%error, "an outcome may be missing in the audit log");
    }
    Ok(Json(result))
}

/// The entries' names in the store, each once. Fails if an id is invalid, or if there are none or
/// too many.
fn names(ids: &[String]) -> ApiResult<Vec<Name>> {
    if !(1..=BULK_MAX).contains(&ids.len()) {
        return Err(ApiError::unprocessable(format!("ids: name 1 to {BULK_MAX} entries.")));
    }
    let names: Option<BTreeSet<Name>> = ids.iter().map(|id| name_of(id)).collect();
    let why = "ids: an entry's id has 32 hexadecimal digits. `latchkey duplicates` shows the ids.";
    Ok(names.ok_or_else(|| ApiError::unprocessable(why))?.into_iter().collect())
}

/// The entry, if it exists and `actor` may change it.
fn allowed(actor: &Actor, name: Name, duplicate: Option<Duplicate>) -> ApiResult<Duplicate> {
    let Some(duplicate) = duplicate.filter(|found| actor.sees().has(&found.namespace)) else {
        let why = format!(
            "Entry {} not found, so nothing was changed. `latchkey duplicates` shows the ids.",
            id_of(name)
        );
        return Err(ApiError::new(Code::NotFound, why));
    };
    if !actor.changes().has(&duplicate.namespace) {
        let why = format!(
            "You can read the namespace {:?}, but not check its entries. Nothing was changed.",
            duplicate.namespace
        );
        return Err(ApiError::new(Code::Forbidden, why));
    }
    Ok(duplicate)
}

fn intent(admin: &Admin, actor: &Actor, note: &str, duplicate: Duplicate) -> AuditEntry {
    let Duplicate { identity, namespace, rule, client, label, upstream_key, .. } = duplicate;
    AuditEntry {
        reason: note.to_owned(),
        subject: Some(identity),
        label: Some(label).filter(|label| !label.is_empty()),
        key: Some(AuditedKey { client, rule, upstream_key }),
        namespaces: vec![namespace],
        ..audit::entry(&admin.driver, actor, Action::CheckDuplicate)
    }
}
