//! Reports values in Envoy's configuration that are needed but cannot be parsed, such as
//! `timeout: ${PAY_TIMEOUT}`.
//!
//! Reading such a value returns `None`, as for a missing one, and records its path in
//! `yaml.unreadable`. So call these functions after the checks have read what they need.

use super::Gateway;
use crate::finding::Findings;
use crate::input::InputError;
use crate::lint::Lint;
use crate::node::Expected;

const FILL_IN: &str = "the value itself. If this file is a template, check what it renders";

impl Gateway<'_> {
    /// Reports each unreadable value so far, and drops the findings that took it for missing.
    pub(crate) fn report_unreadable(&self, found: &mut Findings) {
        for (path, expected) in self.yaml.unreadable.borrow().iter() {
            let place = self.place(path, None);
            // Only these types look missing when they are unreadable, so only their findings are
            // wrong. A text is compared as it is, and a list or a map has its effect just by being
            // there.
            if matches!(expected, Expected::Number | Expected::Duration | Expected::Boolean) {
                found.take(|finding| {
                    finding.place.path == *path && finding.place.document == place.document
                });
            }
            found.add(lint(path), place, what(path, *expected), FILL_IN);
        }
    }

    /// # Errors
    /// If a reader has so far needed a value that it could not read. A text with a placeholder is
    /// no such value, because it can be compared and copied as it is.
    pub(crate) fn ensure_readable(&self) -> Result<(), InputError> {
        let unreadable = self.yaml.unreadable.borrow();
        let needed = unreadable.iter().filter(|(path, expected)| {
            **expected != Expected::Text && lint(path) == Lint::ValueUnreadable
        });

        let mut errors = needed.map(|(path, expected)| {
            let place = self.place(path, None);
            let reason = format!(
                "{}, and the result depends on it. If this file is a template, render it first. Or \
                 write the largest value that you use, run this again, and then put your \
                 placeholder back",
                what(path, *expected)
            );
            InputError { line: place.line, ..InputError::whole(&place.document, reason) }
        });

        let Some(first) = errors.next() else { return Ok(()) };
        Err(InputError { others: errors.collect(), ..first })
    }
}

/// The kind of finding for the unreadable value at `path`. An address is only "not judged", because
/// most templates leave addresses open, and no guarantee depends on one.
fn lint(path: &str) -> Lint {
    let is_address =
        [".socket_address.", ".socketAddress."].iter().any(|field| path.contains(field));
    if is_address { Lint::NotJudged } else { Lint::ValueUnreadable }
}

/// Says what is wrong. It does not repeat the value, which can be a secret.
fn what(path: &str, expected: Expected) -> String {
    let name = path.rsplit('.').next().unwrap_or_default();
    let problem = match expected {
        Expected::Text => "has a placeholder, or is not a text",
        Expected::Number => "is not a whole number",
        Expected::Duration => "is not a duration such as `30s`",
        Expected::Boolean => "is neither `true` nor `false`",
        Expected::List => "is not a list",
        Expected::Map => "is not a map",
    };
    format!("`{name}` {problem}")
}
