//! Edits YAML or JSON for `envoy-config --into`, and keeps the rest of the text: comments, order,
//! anchors and layout.
//!
//! The changes turn the document's value into a `Draft`. The `Editor` compares the draft with the
//! `Syntax` of the text, and replaces only the bytes that differ. The result is read again, so a
//! mistake here is an error and never a damaged file.
//!
//! Serialising with serde would lose comments and anchors. `yamlpatch` 1.34 fails this folder's
//! tests: it cannot insert before a list item or append to a JSON list, and a change through an
//! alias changes the anchor too. We have not tried `yaml-edit`.

mod aliases;
mod change;
mod draft;
mod editor;
mod lines;
mod path;
mod places;
mod render;
mod splices;
mod syntax;
#[cfg(test)]
mod tests;

pub(crate) use aliases::with_alias;
pub(crate) use change::{Action, Change};
pub(crate) use path::{Step, path_of_name, path_of_steps};
pub(crate) use places::{Spelling, respell, spellings, string_at};
pub(crate) use render::double_quoted;

use self::draft::Draft;
use self::editor::Editor;
use self::render::Style;
use self::syntax::Syntax;
use crate::input::{Document, InputError};
use crate::yaml::{Yaml, check_limits};

const BYTE_ORDER_MARK: char = '\u{feff}';

/// How many changes are tried alone, to find the line for an error.
const SUSPECTS_MAX: usize = 32;

/// Returns the document's text after the changes.
///
/// An alias counts as a copy. It stays if it gets the same changes as its anchor. Otherwise its
/// value is written out, so that only the places that the changes name get another value.
///
/// # Errors
/// If the document is invalid, or a change cannot be made.
pub(crate) fn apply(document: &Document, changes: &[Change]) -> Result<String, InputError> {
    let text = document.text.trim_start_matches(BYTE_ORDER_MARK);
    let mark = &document.text[..document.text.len() - text.len()];
    let invalid = |reason| InputError::whole(&document.name, reason);
    if text.trim_end().contains('\r') && !text.contains('\n') {
        return Err(invalid("its lines end with CR alone. Save it with LF or CRLF".to_owned()));
    }

    let yaml = Yaml::read(text).map_err(|error| invalid(error.reason))?;
    let syntax = Syntax::read(text).map_err(invalid)?;
    let refusal = |change: &Change, reason: &str| InputError {
        document: document.name.clone(),
        path: change.path.clone(),
        line: yaml.line(&change.path),
        reason: reason.to_owned(),
        others: Vec::new(),
    };

    let mut draft = Draft::new(&yaml.value);
    for change in changes {
        draft.change(change).map_err(|reason| refusal(change, reason))?;
    }
    let too_large = |reason| invalid(format!("with Latchkey's changes, {reason}"));
    if let Some(edited) = verified(text, &syntax, &yaml, &draft).map_err(too_large)? {
        return Ok(format!("{mark}{}", aliases::without_unused_anchors(edited)));
    }

    let reason = "cannot change this without changing other values. Write this part with plain \
                  `name: value` lines, and run the command again";
    // The edited text had the wrong value. Try each change alone, to name the one that fails.
    for change in changes.iter().take(SUSPECTS_MAX) {
        let mut draft = Draft::new(&yaml.value);
        if draft.change(change).is_ok() && verified(text, &syntax, &yaml, &draft) == Ok(None) {
            return Err(refusal(change, reason));
        }
    }
    Err(changes.first().map_or_else(|| invalid(reason.to_owned()), |first| refusal(first, reason)))
}

/// Edits the text, and parses the result. `None` if that does not have the draft's value.
///
/// # Errors
/// If the result exceeds a limit.
fn verified(
    text: &str,
    syntax: &Syntax,
    old: &Yaml,
    draft: &Draft,
) -> Result<Option<String>, String> {
    let expected = draft.value();
    // First write strings with several lines as blocks after `|`. A block would swallow a deeply
    // indented comment below it, so the second try uses quotes.
    for block_strings in [true, false] {
        let style = Style::of(text, syntax, block_strings);
        let edited = Editor::edit(text, &style, syntax, &old.value, draft);
        if Yaml::read(&edited).is_ok_and(|new| new.value == expected) {
            return Ok(Some(edited));
        }
        check_limits(&edited)?;
    }
    Ok(None)
}
