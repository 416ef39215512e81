//! The result of looking up one field in a body.

use crate::key::FieldError;

pub(super) const TWICE: Field = Field::Unread(FieldError::Twice);
pub(super) const INVALID: Field = Field::Unread(FieldError::Invalid);

/// What a body has at a field path, such as `order.id`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Field {
    #[default]
    Missing,
    /// A string, or a number as it is written.
    Text(String),
    /// A boolean. It can be a component of a composite idempotency key, but not the one that is the
    /// unique id.
    Flag(bool),
    /// An object, or an array with items. It is present, but has no text of its own. An array of
    /// plain values has their texts.
    Nested(Option<Vec<String>>),
    /// The field has no usable value, for this reason. [`INVALID`] means that the body has another
    /// shape, as `{"order": 7}` for `order.id`, or an empty array.
    Unread(FieldError),
}

impl Field {
    /// Merges another value found at the same path. Two values make the field ambiguous.
    pub(crate) fn add(&mut self, other: Self) {
        if other != Self::Missing {
            *self = if *self == Self::Missing { other } else { TWICE };
        }
    }
}
