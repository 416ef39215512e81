//! Names that programs for 0.6.0 and 0.7.0 use.

use super::Fence;
use super::session::Ended;
use crate::time::StoreTime;

/// The name of [`placeholder`](super::placeholder) up to 0.6.0.
pub mod mark {
    pub use crate::record::placeholder::Stored;
    use crate::record::placeholder::{Placeholder, PlaceholderKind};

    /// The name of [`Placeholder`] up to 0.6.0.
    #[deprecated = "use `Placeholder`"]
    pub type Mark = Placeholder;

    /// The name of [`PlaceholderKind`] up to 0.6.0.
    #[deprecated = "use `PlaceholderKind`"]
    pub type MarkKind = PlaceholderKind;
}

/// A request whose end nobody has seen. Since 0.8.0, [`Ended::unknown`] has these facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unseen {
    /// The request's id in the gateway's log.
    pub request_id: String,
    /// Until when the session's next request waits.
    pub locked_until: StoreTime,
    /// The fencing token of the session's next success, which may have paid a second time.
    pub repeated_by: Option<Fence>,
}

impl Unseen {
    /// What 0.7.0 had in the field `ended.unseen`.
    #[must_use]
    pub fn of(ended: &Ended) -> Option<Self> {
        let unknown = ended.unknown.as_ref()?;
        Some(Self {
            request_id: unknown.request_id.clone(),
            locked_until: unknown.locked_until?,
            repeated_by: unknown.repeated_by,
        })
    }
}
