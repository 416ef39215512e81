//! Reads a key's record for an operator.

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use crate::http::problem::{ApiError, ApiResult};
use crate::{Actor, Admin};

/// Keys of other namespaces do not exist for `actor`.
pub(super) async fn visible_record(
    admin: &Admin,
    actor: &Actor,
    identity: Identity,
) -> ApiResult<Record> {
    let record = admin.driver.get(identity).await?;
    record
        .filter(|record| actor.sees().has(&record.subject.namespace))
        .ok_or_else(|| ApiError::not_found("key"))
}
