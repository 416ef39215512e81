//! The requests that an operator has stopped for a while. Their stored keys still replay.

use super::{Match, Target};

/// What starts no request now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paused {
    /// The paths as they are written.
    pub paths: Vec<String>,
    /// The same paths, compiled.
    pub(super) matches: Match,
    /// The names of the rules that wait until no gateway observes their requests any more.
    pub rules: Vec<String>,
}

impl Paused {
    /// Whether nothing is paused.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.paths.is_empty() && self.rules.is_empty()
    }

    /// Whether any reading of the target's path is paused.
    #[must_use]
    pub fn has_path(&self, target: &Target<'_>) -> bool {
        self.matches.has_path(target)
    }
}
