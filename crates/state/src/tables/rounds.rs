//! How often a write is tried again after another server has changed its entry.

use crate::StoreError;

/// The most compare-and-swap rounds before an entry is reported as busy. Each lost round is another
/// server's success.
pub(crate) const ROUNDS_MAX: usize = 8;

/// The most compare-and-swap rounds for an entry other than a key's record.
///
/// All servers can write one such entry at once, such as a retry budget's account. Each write that
/// succeeds costs the other servers a round. The caller often cannot repeat a failed update: a
/// gateway knows nothing of a refunded retry token. So these rounds are enough for 32 servers that
/// each write twice, after one round to read.
pub(crate) const UPDATE_ROUNDS_MAX: usize = 2 * 32 + 1;

pub(crate) fn busy() -> StoreError {
    StoreError::Busy("other servers keep changing the entry. Try again".to_owned())
}
