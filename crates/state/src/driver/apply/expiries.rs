//! Saves a note for the audit log before a new request replaces a key that expired while its
//! outcome was still unknown.

use crate::driver::transaction::Transaction;
use crate::{Driver, Write};

impl Driver {
    /// Saves for the audit log each record that has expired with an unknown outcome, and that one
    /// of `writes` is about to replace. `active` has one transaction for each write: the batch's
    /// operations on that key, and the record that they have found.
    ///
    /// Such a record must not be replaced before it is saved. So if saving fails, these keys leave
    /// `active` and `writes`, and their operations fail. The batch's other keys go on.
    pub(super) async fn note_expired_keys(
        &self,
        active: &mut Vec<&mut Transaction<'_>>,
        writes: &mut Vec<Write>,
    ) {
        let mut expiries = Vec::new();
        for transaction in &*active {
            expiries.extend(transaction.replaced_expiry().cloned());
        }
        if expiries.is_empty() {
            return;
        }

        let Err(error) = Box::pin(self.bookkeeping.before_expired_keys_go(&expiries)).await else {
            return;
        };

        let failed = active.extract_if(.., |transaction| transaction.replaced_expiry().is_some());
        for transaction in failed {
            writes.retain(|write| write.name != transaction.name);
            transaction.fail(error.clone());
        }
    }
}
