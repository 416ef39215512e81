//! Names that programs for 0.6.0 use.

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
