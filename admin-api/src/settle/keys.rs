//! All open keys, with only what a settlement needs of them.

use latchkey_api::keys::KeyState;
use latchkey_api::operations::SeenKey;
use latchkey_api::settle::MatchBy;
use latchkey_core::time::StoreTime;
use latchkey_state::driver::ReadLimits;

use super::upload::Lane;
use crate::open::SOME_WAITING;
use crate::problem::ApiResult;
use crate::scope::Scope;
use crate::{Admin, OPEN_READ_MAX};

/// A file decides stuck keys, and can be about keys that may have had an effect. The other waiting keys only
/// explain why a line changes nothing.
const LIMITS: ReadLimits =
    ReadLimits { unconfirmed: OPEN_READ_MAX, without_effect: SOME_WAITING, ..ReadLimits::STUCK };

pub(super) struct OpenKey {
    pub(super) identity: String,
    pub(super) seen: SeenKey,
    pub(super) state: KeyState,
    pub(super) namespace: String,
    pub(super) client: String,
    pub(super) rule: String,
    pub(super) label: String,
    pub(super) created_at: StoreTime,
    pub(super) ttl_us: u64,
    /// Whether some attempts do not count, as after a release.
    pub(super) may_be_released: bool,
    /// Why a file must not release it.
    pub(super) doubt: Option<&'static str>,
    key: String,
    upstream_key: String,
}

/// The open keys of `rule`, or of all rules if it is empty.
pub(super) async fn open(
    admin: &Admin,
    scope: &Scope,
    rule: &str,
    lane: &mut Lane,
) -> ApiResult<Vec<OpenKey>> {
    let (mut keys, mut open_records) = (Vec::new(), admin.driver.open_records(LIMITS));
    while let Some(records) = open_records.next().await? {
        let view = admin.view();
        let wanted = records.into_iter().filter(|(_, it)| {
            scope.has(&it.subject.namespace) && (rule.is_empty() || it.subject.rule == rule)
        });
        keys.extend(wanted.map(|(identity, record)| OpenKey {
            identity: identity.to_hex(),
            seen: SeenKey { fence: record.fence.0, revision: record.revision },
            state: view.state(&record),
            created_at: record.created_at,
            ttl_us: record.terms.ttl_us,
            may_be_released: record.sent < record.attempt,
            doubt: None,
            namespace: record.subject.namespace,
            client: record.subject.client,
            rule: record.subject.rule,
            label: record.subject.label,
            key: record.subject.key,
            upstream_key: record.candidate.derived_key,
        }));
        lane.make_room_for_keys(keys.len()).await?;
    }
    if open_records.lacks_stuck_keys() {
        let why = format!(
            "More than {OPEN_READ_MAX} keys are stuck or running. Decide some in the list first."
        );
        return Err(super::invalid(why));
    }
    Ok(keys)
}

impl OpenKey {
    pub(super) fn name(&self, by: MatchBy) -> &str {
        match by {
            MatchBy::Label => &self.label,
            MatchBy::Key => &self.key,
            MatchBy::UpstreamKey => &self.upstream_key,
        }
    }

    /// Whether it waits for a decision. A request that runs for too long can still end.
    pub(super) const fn is_stuck(&self) -> bool {
        matches!(self.state, KeyState::Held | KeyState::Lost | KeyState::Exhausted)
    }
}
