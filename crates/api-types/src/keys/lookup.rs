//! What an operator is told about finding a request in their own records, before they decide its
//! key. The dashboard and the command line share these texts.

use super::summary::KeySummary;
use crate::time::StoreTime;

/// The name of the upstream key for people. An unchanged service often does not record it.
pub const UPSTREAM_KEY_LABEL: &str = "Key that your service got";

/// A record of a similar request proves nothing about this one.
pub const HOW_TO_SEARCH: &str = "Search by path, label and time. Other requests can have the same \
    path and label, so the time must fit too. The request ID and the key help only if your service \
    logs them.";

/// A search for a value that the service never records finds nothing, also for a request that ran.
pub const TRY_A_SUCCESS: &str = "If you find nothing, try the same search for a request that \
    succeeded. If you cannot find that one either, the search proves nothing, so do not release the \
    key.";

const GET_A_LABEL: &str = "This key has no label: its rule has none, or the request lacked that \
    value. For future requests, give the rule a value that you can find in your own records, as in \
    `\"label\": \"body:reference\"`. Add `\"label_repeats\": true`, unless that value names exactly \
    one operation.";

impl KeySummary {
    /// Warns that a search for the last attempt is not enough. `time` writes a time for people.
    pub fn earlier_attempt_warning(&self, time: impl Fn(StoreTime) -> String) -> Option<String> {
        self.earlier_unknown.then(|| {
            format!(
                "An earlier attempt may have gone through, so search from {} on. The request ID \
                 is only that of the last attempt.",
                time(self.created_at_us)
            )
        })
    }

    /// How to get a label, if this key lacks one. Orders and sessions have names of their own.
    #[must_use]
    pub fn label_advice(&self) -> Option<&'static str> {
        (self.is_plain() && self.label.is_empty()).then_some(GET_A_LABEL)
    }
}
