//! Recognises the claims of filters up to 0.2.0.

use super::Claim;

impl Claim {
    /// Whether an older filter version sent this claim. Such filters report some unknown outcomes
    /// as retryable, so a different request may never reuse the key after their attempts.
    pub(crate) const fn is_of_older_filter(&self) -> bool {
        // Newer filters either send `deliveries`, the digests that recognise a followed redirect,
        // or say that they omit them.
        self.deliveries.is_empty() && !self.omits_deliveries
    }
}
