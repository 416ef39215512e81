//! A rule's `outcomes`, which classify a response by its status or by a condition.
//!
//! In `"declined": [402, { "body:result": "Refused" }]`, `declined` is the *word*, 402 is a status,
//! and the object is a *condition*.
//!
//! A condition on the body without `status` applies to each 2xx except 204 and 205, which have no
//! body. A condition on headers without `status` matches a 4xx or 5xx only under `succeeded`,
//! `pending` or `ambiguous`, because any proxy can send an error.

use latchkey_basics::sort::sort;
use serde_json::Value;

use super::Word;
use crate::bounds::CONDITIONS_MAX;
use crate::http::body_fields::Charset;
use crate::http::condition::{self, Choice, Condition, Mistake};

/// The statuses and conditions for each classification, such as `declined`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statuses {
    /// The statuses that the rule classifies as [`Word::Succeeded`].
    pub succeeded: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::Pending`].
    pub pending: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::Declined`].
    pub declined: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::Final`].
    pub finals: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::NotDone`].
    pub not_done: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::Retryable`].
    pub retryable: Vec<u16>,
    /// The statuses that the rule classifies as [`Word::Ambiguous`].
    pub ambiguous: Vec<u16>,
    /// Conditions on a response, each with the classification that it gives, such as `declined`. A
    /// matching condition takes precedence over the rule's lists of HTTP statuses.
    pub conditions: Vec<(Word, Condition)>,
    /// The rule's `outcomes` as JSON, for servers, which do not know the rules. Empty unless the
    /// rule [redefines success](Self::redefines_success).
    pub json: String,
    /// The encoding of a body that declares none.
    pub charset: Charset,
}

impl Statuses {
    /// Parses a rule's `outcomes` from [`Self::json`]. `None` if the JSON is invalid, or has a
    /// later version's notation.
    #[must_use]
    pub fn from_json(json: &str) -> Option<Self> {
        let mut statuses = Self { json: json.to_owned(), ..Self::default() };
        for (name, list) in serde_json::from_str::<Value>(json).ok()?.as_object()? {
            for entry in list.as_array()? {
                statuses.add(Word::read(name.as_bytes())?, entry).ok()?;
            }
        }
        Some(statuses)
    }

    /// Adds a status or a condition to the classification `word`, or says what is wrong with the
    /// entry.
    pub(crate) fn add(&mut self, word: Word, entry: &Value) -> Result<(), Mistake> {
        if entry.is_object() {
            let condition = Condition::on_response(entry)?;
            if self.conditions.len() >= CONDITIONS_MAX {
                let message = format!(
                    "is one of more than {CONDITIONS_MAX} conditions. Join some with lists of \
                     choices"
                );
                return Err(message.into());
            }
            if self.conditions.iter().any(|(_, known)| *known == condition) {
                return Err("is a duplicate".to_owned().into());
            }
            self.conditions.push((word, condition));
            return Ok(());
        }

        let status = condition::status(entry)?;
        if self.word(status).is_some() {
            return Err(format!("{status} is a duplicate").into());
        }

        let list = match word {
            Word::Succeeded => &mut self.succeeded,
            Word::Pending => &mut self.pending,
            Word::Declined => &mut self.declined,
            Word::Final => &mut self.finals,
            Word::NotDone => &mut self.not_done,
            Word::Retryable => &mut self.retryable,
            Word::Ambiguous => &mut self.ambiguous,
        };
        list.push(status);
        Ok(())
    }

    /// How the status lists in the rule's `outcomes` classify `status`, for example as `declined`.
    #[must_use]
    pub fn word(&self, status: u16) -> Option<Word> {
        let lists = [
            (&self.succeeded, Word::Succeeded),
            (&self.pending, Word::Pending),
            (&self.declined, Word::Declined),
            (&self.finals, Word::Final),
            (&self.not_done, Word::NotDone),
            (&self.retryable, Word::Retryable),
            (&self.ambiguous, Word::Ambiguous),
        ];
        lists.into_iter().find_map(|(list, word)| list.contains(&status).then_some(word))
    }

    /// Whether the rule has `outcomes.succeeded`. Only the responses listed there are then
    /// successes.
    #[must_use]
    pub fn names_success(&self) -> bool {
        !self.succeeded.is_empty()
            || self.conditions.iter().any(|(word, _)| *word == Word::Succeeded)
    }

    /// Whether code that does not know the rule's `outcomes` could take a failure for a success, or
    /// the reverse.
    #[must_use]
    pub fn redefines_success(&self) -> bool {
        let mut failures = self.not_done.iter().chain(&self.retryable).chain(&self.ambiguous);
        !self.conditions.is_empty()
            || [&self.succeeded, &self.pending, &self.declined].iter().any(|list| !list.is_empty())
            // A 2xx that the rule calls a failure.
            || failures.any(|status| *status < 300)
    }

    /// A checksum of the rule's `outcomes` that ignores the order of entries. Records store it, and
    /// it is never 0.
    #[must_use]
    pub fn checksum(&self) -> u32 {
        let mut hash = blake3::Hasher::new();
        for status in 200..600_u16 {
            if let Some(word) = self.word(status) {
                hash.update(&status.to_be_bytes()).update(&[word as u8]);
            }
        }

        let conditions =
            self.conditions.iter().map(|(word, condition)| canonical(*word, condition));
        hash.update(sorted(conditions).as_bytes());

        let [first, second, third, fourth, ..] = *hash.finalize().as_bytes();
        u32::from_be_bytes([first, second, third, fourth]).max(1)
    }
}

/// A condition as canonical text, which does not depend on the order of its parts or their accepted
/// values.
fn canonical(word: Word, condition: &Condition) -> String {
    let statuses = condition.statuses.iter().map(u16::to_string);
    let choices = condition.parts.iter().flat_map(|(part, choices)| {
        choices.iter().map(move |choice| match choice {
            Choice::Text(text) | Choice::Number(text) => format!("{part} = {text}"),
            Choice::Prefix(prefix) => format!("{part} ^ {prefix}"),
            Choice::Contains(text) => format!("{part} * {text}"),
            Choice::Present(is_present) => format!("{part} ? {is_present}"),
        })
    });
    format!("{} {}", word.name(), sorted(statuses.chain(choices)))
}

fn sorted(lines: impl Iterator<Item = String>) -> String {
    let mut lines: Vec<_> = lines.collect();
    sort(&mut lines);
    lines.join("\n")
}
