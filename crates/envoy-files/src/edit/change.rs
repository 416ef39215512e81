//! One edit of a YAML or JSON document, as `envoy-config --into` plans it: set, insert or remove a
//! value at a path.

use serde_json::Value;

/// One change.
///
/// A path is what `Node::path` or `Node::path_of` returns, such as `listeners[0].name`. Its indexes
/// count the items of the document **before any change**, so changes do not shift each other. A
/// name in snake case also finds a field in camel case. For a new name with dots, see
/// `path_of_name`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Change {
    pub(crate) path: String,
    pub(crate) action: Action,
    /// A comment to write above new content, without `#`. It is left out in JSON, and in lists or
    /// maps in brackets.
    pub(crate) comment: Option<String>,
    /// Whether short lists and maps in new content go on one line, in brackets.
    pub(crate) is_compact: bool,
}

/// What happens at a path.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    /// Sets a field or replaces an item, and creates missing parents. Where the new value has the
    /// same field or item as the old one, its text in the document stays, with its comments.
    Set(Value),
    /// Adds an item before the one with this index, or at the end. Creates a missing list.
    Insert { before: Option<usize>, item: Value },
    /// Removes a field or an item, if it exists.
    Remove,
}

impl Change {
    pub(crate) fn set(path: impl Into<String>, value: impl Into<Value>) -> Self {
        Self {
            path: path.into(),
            action: Action::Set(value.into()),
            comment: None,
            is_compact: false,
        }
    }

    /// Items that are inserted at one place keep the order of their changes.
    pub(crate) fn insert(list: impl Into<String>, before: usize, item: Value) -> Self {
        let action = Action::Insert { before: Some(before), item };
        Self { path: list.into(), action, comment: None, is_compact: false }
    }

    pub(crate) fn append(list: impl Into<String>, item: Value) -> Self {
        Self {
            path: list.into(),
            action: Action::Insert { before: None, item },
            comment: None,
            is_compact: false,
        }
    }

    pub(crate) fn remove(path: impl Into<String>) -> Self {
        Self { path: path.into(), action: Action::Remove, comment: None, is_compact: false }
    }

    pub(crate) fn compact(self) -> Self {
        Self { is_compact: true, ..self }
    }

    pub(crate) fn with_comment(self, comment: impl Into<String>) -> Self {
        Self { comment: Some(comment.into()), ..self }
    }
}
