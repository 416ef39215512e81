//! What a line of a payment provider's export does under `second_person`, where a change needs two
//! operators.

/// What a line does to a key that needs two operators.
pub struct Approval {
    /// Whether it proposes or approves.
    pub effect: ApprovalEffect,
    /// The id of the proposal that waits for the key. Empty if none does.
    pub waiting_id: String,
}

/// How a change meets the proposal that waits for its key.
pub enum ApprovalEffect {
    /// The line proposes its change, or repeats the operator's own proposal.
    Proposes,
    /// It proposes its change in place of a different one.
    Replaces {
        /// Who has made that proposal.
        author: String,
    },
    /// It makes the change that another operator has proposed.
    Approves {
        /// Who has made that proposal.
        author: String,
    },
}

impl Approval {
    /// Whether the key stays as it is for now.
    pub(super) const fn is_proposal(&self) -> bool {
        !matches!(self.effect, ApprovalEffect::Approves { .. })
    }

    /// The sentence in the line's row.
    pub(super) fn sentence(&self) -> String {
        match &self.effect {
            ApprovalEffect::Proposes => "A second operator must approve.".to_owned(),
            ApprovalEffect::Replaces { author } => {
                format!(
                    "Replaces a different proposal of {author}. A second operator must approve."
                )
            }
            ApprovalEffect::Approves { author } => format!("Approves the proposal of {author}."),
        }
    }
}
