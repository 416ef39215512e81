//! Loads the keys without a final result, to match them with the lines of a payment provider's
//! export.

use latchkey_settlements::OpenKey;
use latchkey_state::driver::ReadLimits;

use super::upload::Lane;
use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::open::SOME_WAITING;
use crate::keys::view::View;
use crate::{Admin, OPEN_READ_MAX};

/// How many keys of each sort are read. A file decides stuck keys. Of the keys that wait for a
/// retry, it can be about the `unconfirmed` ones, which may have had an effect.
///
/// The other waiting keys only explain why a line changes nothing, so fewer are read.
const LIMITS: ReadLimits =
    ReadLimits { unconfirmed: OPEN_READ_MAX, without_effect: SOME_WAITING, ..ReadLimits::STUCK };

/// The open keys of `rule`, or of all rules if it is empty, in the namespaces of `scope`.
///
/// `lane` is the upload's share of the server's memory. With many keys, this waits for a larger
/// one.
pub(super) async fn open(
    admin: &Admin,
    scope: &Scope,
    rule: &str,
    lane: &mut Lane,
) -> ApiResult<Vec<OpenKey>> {
    let mut keys = Vec::new();
    let mut open_records = admin.driver.open_records(LIMITS);
    while let Some(records) = open_records.next().await? {
        let view = View::now(admin);
        let wanted = records.into_iter().filter(|(_, record)| {
            scope.has(&record.subject.namespace) && (rule.is_empty() || record.subject.rule == rule)
        });
        keys.extend(wanted.map(|(identity, record)| OpenKey {
            identity,
            state: view.state(&record),
            record,
        }));
        lane.make_room_for_keys(keys.len()).await?;
    }

    if open_records.lacks_stuck_keys() {
        let why = format!(
            "More than {OPEN_READ_MAX} keys are stuck or running. Decide some in the list first."
        );
        return Err(ApiError::unprocessable(why));
    }
    Ok(keys)
}
