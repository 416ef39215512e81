//! The answer to a question about a filter, which its configuration does not always settle.

/// Ordered so that the maximum of several answers says whether any of them holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Answer {
    No,
    /// Something outside the document decides, such as a service or another file.
    Unknown,
    Yes,
}

impl From<bool> for Answer {
    fn from(holds: bool) -> Self {
        if holds { Self::Yes } else { Self::No }
    }
}
