//! Which conditions of a rule's `outcomes` fit a response.
//!
//! In `"declined": [{ "body:result": "Refused" }]`, the object is a *condition*, and `declined` is
//! its *word*: the classification of a response that fits. A condition's *head* is what it says
//! about status and headers.
//!
//! A response *frees* an order if it lets another key pay that order. A request's *own hosts* are
//! those on which a path in `Location` counts: a provider's `/checkout` is not the shop's.

use super::location::{self, ANY_HOST, is_location, is_path};
use super::{Statuses, UpstreamResponse, Word};
use crate::bounds::OUTCOMES_BYTES_MAX;
use crate::http::body_fields::{Body, Decoding};
use crate::http::condition::{Condition, Fit, accept};
use crate::http::part::Part;
use crate::record::FinalKind;

type Headers = [(String, Vec<u8>)];

/// The result of matching a response against the conditions in a rule's `outcomes`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Described {
    /// No condition matches the response.
    #[default]
    Nothing,
    /// All conditions that match the response give it this classification, such as `declined`.
    As(Word),
    /// The response matches conditions that disagree, such as `succeeded` and `declined`.
    Contradiction,
    /// A condition needs the body, which cannot be read. The response may be a success.
    Unreadable,
    /// A condition needs the body, which cannot be read. No condition that may match means a
    /// success.
    UnreadableFailure,
    /// Only the host in `Location` keeps the condition with this index from matching.
    OtherHost(usize),
}

/// A condition that fits a response's status and headers, if any host in `Location` counts.
struct Candidate<'a> {
    /// The index among the rule's conditions.
    index: usize,
    word: Word,
    condition: &'a Condition,
}

/// What the candidates say once they are compared with the body and the request's own hosts.
#[derive(Default)]
struct Tally {
    /// The word of the conditions that fit.
    fitting: Option<Word>,
    /// Whether a condition that fits tests `Location`.
    is_location_named: bool,
    /// The words of the conditions that need a field which cannot be read.
    unreadable: Vec<Word>,
    /// The index of a condition that would fit, if `Location` had one of the request's hosts.
    at_other_host: Option<usize>,
}

impl Described {
    /// Whether the conditions leave open what the response means.
    #[must_use]
    pub const fn is_unclear(self) -> bool {
        !matches!(self, Self::Nothing | Self::As(_))
    }

    /// Whether a condition needs the body, and cannot read it.
    #[must_use]
    pub const fn is_unreadable(self) -> bool {
        matches!(self, Self::Unreadable | Self::UnreadableFailure)
    }
}

impl Word {
    /// Whether the word keeps another key from paying the order, whatever the status is.
    const fn stops_order(self) -> bool {
        matches!(self, Self::Succeeded | Self::Pending | Self::Ambiguous)
    }

    /// Whether a response with this word and `status` may be a success.
    const fn may_mean_success(self, status: u16) -> bool {
        self.stops_order() || (matches!(self, Self::Final) && status < 400)
    }
}

impl Statuses {
    /// Classifies a response by `described`, or by `status` if no condition matches.
    #[must_use]
    pub fn word_for(&self, status: u16, described: Described) -> Option<Word> {
        if let Described::As(word) = described {
            return Some(word);
        }
        if described.is_unclear() {
            return None;
        }
        self.word(status)
    }

    /// Whether the rule's `outcomes` explicitly classify `response` as a final result.
    #[must_use]
    pub fn calls_final(&self, response: &UpstreamResponse<'_>) -> bool {
        let Some(status) = response.status else { return false };
        self.word_for(status, response.described).is_some_and(Word::is_final)
    }

    /// Whether a response that the rule's `outcomes` do not classify counts as neither success nor
    /// failure, instead of having its `usual` meaning.
    pub(super) fn leaves_unclear(&self, described: Described, usual: FinalKind) -> bool {
        described.is_unclear() || (usual.is_success() && self.names_success())
    }

    /// Whether a condition needs the body of a response with this `status` and these `headers`.
    #[must_use]
    pub fn needs_body(&self, status: u16, headers: &Headers) -> bool {
        self.conditions.iter().any(|(word, condition)| {
            reads_body(condition) && fits_head(*word, condition, status, headers, ANY_HOST)
        })
    }

    /// Whether any condition reads response bodies.
    #[must_use]
    pub fn reads_bodies(&self) -> bool {
        self.conditions.iter().any(|(_, condition)| reads_body(condition))
    }

    /// Whether a condition names a path in `Location`, and so needs the request's own hosts.
    #[must_use]
    pub fn needs_hosts(&self) -> bool {
        let mut parts = self.conditions.iter().flat_map(|(_, condition)| &condition.parts);
        parts.any(|(part, choices)| is_location(part) && choices.iter().any(is_path))
    }

    /// [`Self::describe_at`] for a request whose hosts are unknown.
    #[must_use]
    pub fn describe(&self, status: u16, headers: &Headers, body: Option<&[u8]>) -> Described {
        self.describe_at(None, status, headers, body)
    }

    /// Classifies the response to a request with these
    /// [`own_hosts`](crate::record::Subject::own_hosts). `body` is `None` unless the caller has all
    /// of it.
    #[must_use]
    pub fn describe_at(
        &self,
        own_hosts: Option<&str>,
        status: u16,
        headers: &Headers,
        body: Option<&[u8]>,
    ) -> Described {
        // Select the conditions by status and headers first, so that the body is parsed only once.
        let mut candidates = Vec::new();
        for (index, (word, condition)) in self.conditions.iter().enumerate() {
            if fits_head(*word, condition, status, headers, ANY_HOST) {
                candidates.push(Candidate { index, word: *word, condition });
            }
        }
        if candidates.is_empty() {
            return Described::Nothing;
        }

        let paths = body_paths(&candidates);
        let fields = match body {
            Some(bytes) if !paths.is_empty() => {
                let codings = values(headers, "content-encoding").join(&b',');
                let content_type = values(headers, "content-type").pop().unwrap_or_default();
                let decoding = Decoding::Declared(self.charset);
                Body { content_type, codings: &codings, bytes, decoding }.read_json(&paths)
            }
            Some(_) | None => None,
        };

        let own_hosts = own_hosts.unwrap_or_default();
        let mut tally = Tally::default();
        for Candidate { index, word, condition } in candidates {
            let reads_location = condition.parts.iter().any(|(part, _)| is_location(part));
            let is_other_host =
                reads_location && !fits_head(word, condition, status, headers, own_hosts);
            match condition.fits_body(&paths, fields.as_deref().unwrap_or_default()) {
                Fit::No => {}
                Fit::Yes | Fit::Unreadable if is_other_host => tally.at_other_host = Some(index),
                Fit::Yes if tally.fitting.is_some_and(|other| other != word) => {
                    return Described::Contradiction;
                }
                Fit::Yes => {
                    tally.fitting = Some(word);
                    tally.is_location_named |= reads_location;
                }
                Fit::Unreadable => tally.unreadable.push(word),
            }
        }

        self.conclude(&tally, status)
    }

    /// What the `tally` of conditions says about a response with `status`.
    fn conclude(&self, tally: &Tally, status: u16) -> Described {
        let word = tally.fitting.or_else(|| self.word(status));

        // A condition would fit but for the host in `Location`. That host may be the shop under a
        // name that the gateway does not know. So the response is unclear, unless another condition
        // fits this `Location`, or the response does not free the order anyway.
        if let Some(index) = tally.at_other_host
            && !tally.is_location_named
            && !word.is_some_and(Word::stops_order)
        {
            return Described::OtherHost(index);
        }

        // An unreadable body matters only if a condition that needs it could say something else.
        if tally.unreadable.iter().all(|possible| Some(*possible) == word) {
            return tally.fitting.map_or(Described::Nothing, Described::As);
        }

        let mut possible_words = tally.unreadable.iter().chain(&tally.fitting);
        if possible_words.any(|possible| possible.may_mean_success(status)) {
            Described::Unreadable
        } else {
            Described::UnreadableFailure
        }
    }

    /// If only the host kept a condition from fitting this `response`: the condition to add to the
    /// rule.
    #[must_use]
    pub fn missing_condition(
        &self,
        response: &UpstreamResponse<'_>,
        headers: &Headers,
    ) -> Option<Box<str>> {
        let Described::OtherHost(index) = response.described else { return None };
        if response.word().is_some() {
            return None;
        }

        let (word, condition) = self.conditions.get(index)?;
        let text = location::with_host(*word, condition, response.status?, headers);
        (text.len() <= OUTCOMES_BYTES_MAX).then(|| text.into())
    }
}

/// The body fields that the `candidates` read, each once.
fn body_paths<'a>(candidates: &[Candidate<'a>]) -> Vec<&'a [String]> {
    let mut paths = Vec::new();
    for candidate in candidates {
        for path in candidate.condition.fields() {
            if !paths.contains(&path) {
                paths.push(path);
            }
        }
    }
    paths
}

fn reads_body(condition: &Condition) -> bool {
    condition.fields().next().is_some()
}

/// Whether the response's status and headers fit `condition`, whose classification is `word`.
fn fits_head(
    word: Word,
    condition: &Condition,
    status: u16,
    headers: &Headers,
    own_hosts: &str,
) -> bool {
    fits_status(word, condition, status)
        && condition.fits_head(
            |part| if let Part::Header(name) = part { values(headers, name) } else { Vec::new() },
            |part, choices, value| {
                if is_location(part) {
                    location::fits(choices, value, own_hosts, headers)
                } else {
                    accept(choices, value)
                }
            },
        )
}

/// Whether `condition` applies to a response with `status`.
///
/// Any proxy can send an error. So a condition that names no status never lets an error free an
/// order. If it reads the body, it applies only to a 2xx. Otherwise it applies to an error only if
/// its word stops the order, or if it tests the value of `grpc-status`.
fn fits_status(word: Word, condition: &Condition, status: u16) -> bool {
    if !condition.statuses.is_empty() {
        condition.statuses.contains(&status)
    } else if reads_body(condition) {
        // 204 and 205 never have a body (RFC 9110 §15.3.5, §15.3.6).
        matches!(status, 200..=203 | 206..300)
    } else {
        status < 400 || word.stops_order() || names_grpc_status(condition)
    }
}

fn names_grpc_status(condition: &Condition) -> bool {
    condition.parts.iter().any(|(part, choices)| {
        matches!(part, Part::Header(name) if name == "grpc-status")
            && choices.iter().all(|choice| choice.text().is_some())
    })
}

fn values<'a>(headers: &'a Headers, wanted: &str) -> Vec<&'a [u8]> {
    headers.iter().filter(|(name, _)| name == wanted).map(|(_, value)| value.trim_ascii()).collect()
}
