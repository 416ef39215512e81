//! Names that programs for 0.6.0 use.

use super::{Env, Step, apply_to_placeholder};
use crate::operation::Event;
use crate::record::placeholder::Placeholder;

/// The name of [`apply_to_placeholder`] up to 0.6.0.
#[deprecated = "use `apply_to_placeholder`"]
#[must_use]
pub fn apply_marked(mark: &Placeholder, event: &Event, env: &Env) -> Step {
    apply_to_placeholder(mark, event, env)
}
