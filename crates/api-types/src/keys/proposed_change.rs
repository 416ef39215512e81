//! A change that waits for a second operator's approval, as lists of keys show it.

use serde::{Deserialize, Serialize};

use crate::audit::action::Action;

/// What a proposal would do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ProposedChange {
    /// `release`, `resolve`, `forget` or `reopen`.
    pub action: Action,
    /// The status to record.
    pub status: Option<u16>,
    /// Whether it records a response too.
    pub has_response: bool,
    /// Whether it also applies if a request is running.
    pub force: bool,
}

impl ProposedChange {
    /// For example "record the status 201".
    #[must_use]
    pub fn phrase(self) -> String {
        let what = match self.status {
            Some(status) if self.has_response => {
                format!("record the status {status} with a response")
            }
            Some(status) => format!("record the status {status}"),
            None if self.action == Action::Forget => "delete the key".to_owned(),
            None if self.action == Action::Reopen => "reopen the order".to_owned(),
            None => "let the next retry run".to_owned(),
        };
        if self.force { what + ", even while a request runs" } else { what }
    }
}
