//! Servers up to 0.3.0 know only `ttl_s` for keys that are not held, and drop
//! [`Record::kept_until`]. They must not let a key expire early while they share a store with this
//! version.

use crate::record::Record;

impl Record {
    /// Raises the stored retention settings until an older server computes the same expiry as this
    /// one.
    ///
    /// A running last attempt is left alone: it usually completes, and must then get the normal
    /// retention.
    pub(crate) fn raise_terms_for_older_servers(&mut self) {
        if self.has_ended_last_attempt() {
            self.terms.ttl_us = self.resolved_retention_us();
        }
        // Express the time until which an operator keeps the key as a retention.
        let kept_us = self.kept_until.since(self.retention_begins());
        self.terms.ttl_us = self.terms.ttl_us.max(kept_us);
        self.terms.held_ttl_us = self.terms.held_ttl_us.max(kept_us);
    }
}
