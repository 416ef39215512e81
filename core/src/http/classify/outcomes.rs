//! A rule's `outcomes`, which classify a response by its status or by a condition.

use latchkey_basics::sort::sort;
use serde_json::Value;

use super::{UpstreamResponse, Word};
use crate::bounds::CONDITIONS_MAX;
use crate::http::body_fields::Body;
use crate::http::condition::{self, Choice, Condition, Fit, Mistake};
use crate::http::part::Part;
use crate::record::FinalKind;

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
    /// Conditions on a response, each with the classification that it gives, such as `declined`. A matching
    /// condition takes precedence over the rule's lists of HTTP statuses.
    pub conditions: Vec<(Word, Condition)>,
    /// The rule's `outcomes` as JSON, for servers, which do not know the rules. Empty unless the
    /// rule [redefines success](Self::redefines_success).
    pub json: String,
}

/// The result of matching a response against the conditions in a rule's `outcomes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Described {
    /// No condition in the rule's `outcomes` matches the response.
    #[default]
    Nothing,
    /// All `outcomes` conditions that match the response give it this classification, such as `declined`.
    As(Word),
    /// The response matches `outcomes` conditions that disagree, such as `succeeded` and `declined`.
    Contradiction,
    /// A condition in the rule's `outcomes` needs the response body, which cannot be read.
    Unreadable,
}

impl Described {
    /// Whether the response is neither a success nor a failure, whatever its status is.
    #[must_use]
    pub const fn is_unclear(self) -> bool {
        matches!(self, Self::Contradiction | Self::Unreadable)
    }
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

    /// Adds a status or a condition to the classification `word`, or says what is wrong with the entry.
    pub(crate) fn add(&mut self, word: Word, entry: &Value) -> Result<(), Mistake> {
        if entry.is_object() {
            let condition = Condition::on_response(entry)?;
            if self.conditions.len() >= CONDITIONS_MAX {
                return Err(format!(
                    "is one of more than {CONDITIONS_MAX} conditions. Join some with lists of choices").into());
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

    /// Classifies a response by `described`, the result of matching it against the rule's `outcomes`
    /// conditions, or by `status` if no condition matches.
    #[must_use]
    pub fn word_for(&self, status: u16, described: Described) -> Option<Word> {
        match described {
            Described::Nothing => self.word(status),
            Described::As(word) => Some(word),
            Described::Contradiction | Described::Unreadable => None,
        }
    }

    /// Whether the rule's `outcomes` explicitly classify `response` as a final result.
    #[must_use]
    pub fn calls_final(&self, response: &UpstreamResponse<'_>) -> bool {
        response
            .status
            .and_then(|status| self.word_for(status, response.described))
            .is_some_and(Word::is_final)
    }

    /// Whether the rule has `outcomes.succeeded`. Only the responses listed there are then successes.
    #[must_use]
    pub fn names_success(&self) -> bool {
        !self.succeeded.is_empty()
            || self.conditions.iter().any(|(word, _)| *word == Word::Succeeded)
    }

    /// Whether a response that the rule's `outcomes` do not classify counts as neither success nor failure, instead
    /// of having its `usual` meaning.
    pub(super) fn leaves_unclear(&self, described: Described, usual: FinalKind) -> bool {
        described.is_unclear() || usual.is_success() && self.names_success()
    }

    /// Whether code that does not know the rule's `outcomes` could take a failure for a success, or the reverse.
    #[must_use]
    pub fn redefines_success(&self) -> bool {
        let mut failures = self.not_done.iter().chain(&self.retryable).chain(&self.ambiguous);
        !self.conditions.is_empty()
            || [&self.succeeded, &self.pending, &self.declined].iter().any(|list| !list.is_empty())
            || failures.any(|status| *status < 300)
    }

    /// Whether an `outcomes` condition needs the body of a response with this `status` and these `headers`.
    #[must_use]
    pub fn needs_body(&self, status: u16, headers: &[(String, Vec<u8>)]) -> bool {
        self.conditions
            .iter()
            .any(|(_, condition)| reads_body(condition) && fits_head(condition, status, headers))
    }

    /// Whether any condition in the rule's `outcomes` reads response bodies.
    #[must_use]
    pub fn reads_bodies(&self) -> bool {
        self.conditions.iter().any(|(_, condition)| reads_body(condition))
    }

    /// Classifies a response by the rule's `outcomes` conditions. `body` is `None` unless the caller has all of it.
    #[must_use]
    pub fn describe(
        &self,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: Option<&[u8]>,
    ) -> Described {
        let candidates: Vec<_> = self
            .conditions
            .iter()
            .filter(|(_, condition)| fits_head(condition, status, headers))
            .collect();
        let mut paths = Vec::new();
        for path in candidates.iter().flat_map(|(_, condition)| condition.fields()) {
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
        let fields = body.filter(|_| !paths.is_empty()).and_then(|bytes| {
            let codings = values(headers, "content-encoding").join(&b',');
            Body { content_type: b"", codings: &codings, bytes }.read_json(&paths)
        });
        let (mut fitting, mut unreadable) = (None, Vec::new());
        for (word, condition) in candidates {
            match condition.fits_body(&paths, fields.as_deref().unwrap_or_default()) {
                Fit::Yes if fitting.is_some_and(|other| other != *word) => {
                    return Described::Contradiction;
                }
                Fit::Yes => fitting = Some(*word),
                Fit::Unreadable => unreadable.push(*word),
                Fit::No => {}
            }
        }
        // An unreadable response body matters only if an `outcomes` condition that needs the body could
        // classify the response differently.
        if unreadable.into_iter().any(|word| Some(word) != fitting.or_else(|| self.word(status))) {
            return Described::Unreadable;
        }
        fitting.map_or(Described::Nothing, Described::As)
    }

    /// A checksum of the rule's `outcomes` that ignores the order of entries. Records store it, and it is never 0.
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

fn reads_body(condition: &Condition) -> bool {
    condition.fields().next().is_some()
}

fn fits_head(condition: &Condition, status: u16, headers: &[(String, Vec<u8>)]) -> bool {
    let fits_status = if condition.statuses.is_empty() {
        // A body condition that names no status applies only to 2xx, so that no error page matches
        // by accident. 204 and 205 never have a body (RFC 9110 §15.3.5, §15.3.6).
        !reads_body(condition) || matches!(status, 200..=203 | 206..300)
    } else {
        condition.statuses.contains(&status)
    };
    fits_status
        && condition.fits_head(|part| {
            let Part::Header(name) = part else { return Vec::new() };
            let mut values = values(headers, name);
            if matches!(name.as_str(), "location" | "content-location") {
                values.extend(values.first().and_then(|url| without_origin(url)));
            }
            values
        })
}

fn values<'a>(headers: &'a [(String, Vec<u8>)], wanted: &str) -> Vec<&'a [u8]> {
    headers.iter().filter(|(name, _)| name == wanted).map(|(_, value)| value.trim_ascii()).collect()
}

/// `/thanks?id=7` for `https://shop.example/thanks?id=7`. `None` if `url` has no host, or no path.
fn without_origin(url: &[u8]) -> Option<&[u8]> {
    let rest = ["https://", "http://", "//"].into_iter().find_map(|scheme| {
        let (start, rest) = url.split_at_checked(scheme.len())?;
        start.eq_ignore_ascii_case(scheme.as_bytes()).then_some(rest)
    })?;
    rest.get(rest.iter().position(|byte| b"/?#".contains(byte))?..)
        .filter(|path| path.starts_with(b"/"))
}

/// A condition as canonical text, which does not depend on the order of its parts or their accepted values.
fn canonical(word: Word, condition: &Condition) -> String {
    let statuses = condition.statuses.iter().map(u16::to_string);
    let choices = condition.parts.iter().flat_map(|(part, choices)| {
        choices.iter().map(move |choice| match choice {
            Choice::Text(text) | Choice::Number(text) => format!("{part} = {text}"),
            Choice::Prefix(prefix) => format!("{part} ^ {prefix}"),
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
