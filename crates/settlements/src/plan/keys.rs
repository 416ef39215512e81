//! A key without a final result, and the names by which a line of a payment provider's export can
//! mean it.

use latchkey_api::keys::KeyState;
use latchkey_api::keys::operations::SeenKey;
use latchkey_api::settlements::MatchBy;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;

use crate::file::words::clipped;

/// A key without a final result: it is running, stuck, or waits for a retry.
pub struct OpenKey {
    /// Its name in the store.
    pub identity: Identity,
    /// Its state when it was read.
    pub state: KeyState,
    /// A record without a final result (an open one) has no response, so it is small.
    pub record: Record,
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
