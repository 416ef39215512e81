//! Changes a YAML or JSON text, and keeps the rest of it.

mod change;

pub(crate) use change::{Action, Change, path_of_name};

use crate::input::{Document, InputError};

/// Returns the document's text after the changes.
///
/// # Errors
/// If the document is invalid, or a change cannot be made.
pub(crate) fn apply(document: &Document, changes: &[Change]) -> Result<String, InputError> {
    match changes {
        [] => Ok(document.text.clone()),
        [..] => Err(InputError::whole(&document.name, "cannot be edited yet".to_owned())),
    }
}
