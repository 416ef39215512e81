//! Methods of earlier releases, which Latchkey itself no longer calls.

use super::Request;
use crate::config::Part;
use crate::record::Subject;

impl<T: AsRef<[u8]>> Request<'_, T> {
    /// The name of [`Self::identifying_headers`] up to 0.7.0.
    #[deprecated = "use `identifying_headers`"]
    #[must_use]
    pub fn headers_of_caller(&self, part: &Part, _: &Subject) -> Vec<&str> {
        self.identifying_headers(part)
    }
}
