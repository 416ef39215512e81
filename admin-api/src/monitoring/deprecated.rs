//! Public methods of earlier releases, which Latchkey itself no longer calls.

use crate::AdminPlane;

impl AdminPlane {
    /// Whether the status has a finding, or cannot be read.
    #[deprecated = "use `findings`"]
    pub async fn must_act(&self) -> bool {
        self.findings().await.is_none_or(|findings| !findings.is_empty())
    }
}
