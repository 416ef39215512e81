//! Keys, as operators see and change them. These types know nothing of the audit log or of
//! settlements.

pub mod actions;
mod detail;
pub mod doubts;
pub mod endpoint;
mod headline;
pub mod list;
pub mod lookup;
pub mod operations;
pub mod orders;
mod proposed_change;
mod query;
pub mod requests;
pub mod rerun;
mod responses;
pub mod retention;
pub mod stored_errors;
pub mod stuck_groups;
mod summary;

pub use detail::{Happening, KeyDetail, MISSING_CONDITION, What};
pub use headline::Headline;
pub use proposed_change::ProposedChange;
pub use query::{KeyQuery, SortBy};
pub use responses::{HeaderLine, OpenResponse, OpenedResponse, StoredBody, StoredResponse};
pub use summary::{
    APPROVAL_LABEL, ASKING_LABEL, Cause, IDENTITY_DIGITS_MIN, KeyState, KeySummary, SentKey,
    is_identity,
};
