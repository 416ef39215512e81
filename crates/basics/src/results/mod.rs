//! What a client can get for a request. Gateways count each request once, under one
//! [`RequestResult`]. Most results are errors of the gateway, and each of those is also a [`Kind`].

mod define;
mod table;

pub use table::{Kind, RequestResult};

/// What every problem's `type` begins with. It is a name, not a page: see `docs/problems.md`.
pub const TYPE_BASE: &str = "https://latchkey.dev/problems/";

impl Kind {
    /// The URI in the `type` member of the error's body (RFC 9457).
    #[must_use]
    pub fn uri(self) -> String {
        format!("{TYPE_BASE}{}", self.slug())
    }
}

impl RequestResult {
    /// Parses the name of a request's result. An unknown name counts as an error code of a later
    /// Latchkey version.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self::ALL.into_iter().find(|result| result.name() == name).unwrap_or(Self::OtherError)
    }

    /// Whether the request passed without protection.
    #[must_use]
    pub const fn is_unguarded(self) -> bool {
        matches!(self, Self::Unkeyed | Self::Bypassed | Self::Unmatched)
    }

    /// Whether the client got an error from the gateway.
    #[must_use]
    pub const fn is_error(self) -> bool {
        !self.is_unguarded() && !matches!(self, Self::Executed | Self::Replayed | Self::Abandoned)
    }

    /// Whether the error has kept a request from running twice, as after a double click.
    #[must_use]
    pub const fn is_stopped_duplicate(self) -> bool {
        matches!(
            self,
            Self::RequestInProgress
                | Self::OrderCompleted
                | Self::MayHavePaid
                | Self::ReplayUnavailable
        )
    }
}
