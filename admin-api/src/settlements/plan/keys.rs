//! Loads the keys without a final result, to match them with the lines of a payment provider's
//! export.

use latchkey_api::keys::KeyState;
use latchkey_api::keys::operations::SeenKey;
use latchkey_api::settlements::MatchBy;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_state::driver::ReadLimits;

use crate::auth::scope::Scope;
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::open::SOME_WAITING;
use crate::keys::view::View;
use crate::settlements::file::words::clipped;
use crate::settlements::upload::Lane;
use crate::{Admin, OPEN_READ_MAX};

/// How many keys of each sort are read. A file decides stuck keys. Of the keys that wait for a
/// retry, it can be about the `unconfirmed` ones, which may have had an effect.
///
/// The other waiting keys only explain why a line changes nothing, so fewer are read.
const LIMITS: ReadLimits =
    ReadLimits { unconfirmed: OPEN_READ_MAX, without_effect: SOME_WAITING, ..ReadLimits::STUCK };

/// A key without a final result: it is running, stuck, or waits for a retry.
pub(crate) struct OpenKey {
    pub(crate) identity: Identity,
    pub(crate) state: KeyState,
    /// A record without a final result (an open one) has no response, so it is small.
    pub(crate) record: Record,
}

/// The open keys of `rule`, or of all rules if it is empty, in the namespaces of `scope`.
///
/// `lane` is the upload's share of the server's memory. With many keys, this waits for a larger
/// one.
pub(crate) async fn open(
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

fn name_of(record: &Record, by: MatchBy) -> &str {
    match by {
        MatchBy::Label => &record.subject.label,
        MatchBy::Key => &record.subject.key,
        MatchBy::UpstreamKey => record.upstream_key(),
    }
}

impl OpenKey {
    pub(crate) fn name(&self, by: MatchBy) -> &str {
        name_of(&self.record, by)
    }

    /// The names that only the earlier tries of an order have. A try is one key that was sent for
    /// the order. A declined try no longer has its client's key.
    pub(crate) fn earlier_names(&self, by: MatchBy) -> impl Iterator<Item = &str> {
        let names = self.record.tries().map(move |order_try| name_of(order_try, by));
        names.filter(move |name| !name.is_empty() && *name != self.name(by))
    }

    /// What people call it: its label, or else the name that is compared.
    pub(crate) fn order(&self, by: MatchBy) -> String {
        let label = self.name(MatchBy::Label);
        clipped(if label.is_empty() { self.name(by) } else { label })
    }

    pub(crate) fn client(&self) -> &str {
        &self.record.subject.client
    }

    pub(crate) fn rule(&self) -> &str {
        &self.record.subject.rule
    }

    /// The key's present version. A later change is skipped if the key no longer has it.
    pub(crate) const fn seen(&self) -> SeenKey {
        SeenKey { fence: self.record.fence.0, revision: self.record.revision }
    }

    /// Whether it waits for an operator's decision. A request that runs for too long is not stuck,
    /// because it can still end.
    pub(crate) const fn is_stuck(&self) -> bool {
        matches!(self.state, KeyState::Held | KeyState::Lost | KeyState::Exhausted)
    }
}
