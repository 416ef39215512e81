//! Applies a rule's `outcomes` to a response that no gateway has seen: one that the service reports
//! when asked about a key, or that an operator enters.
//!
//! `outcomes` is the setting that classifies responses, with a *word* such as `declined`. A server
//! does not know the rules, so the key's `Subject` carries that setting as JSON.

use super::{OUTCOME_HEADER, Statuses, Word};
use crate::record::{FinalKind, Outcome, Response, Subject};

impl Subject {
    /// Classifies a response that the service reports when asked about a key. Uses the rule's
    /// `outcomes`, as the gateway would have. An unclear response gives [`Word::Ambiguous`]. `None`
    /// if the status has its default meaning.
    #[must_use]
    pub fn word_for(
        &self,
        status: u16,
        headers: &[(String, Vec<u8>)],
        body: Option<&[u8]>,
    ) -> Option<Word> {
        let json = self.outcomes.as_deref().filter(|json| !json.is_empty())?;
        // A later version's notation cannot be read, so the response's meaning is unknown.
        let Some(statuses) = Statuses::from_json(json) else { return Some(Word::Ambiguous) };

        let described = statuses.describe_at(self.own_hosts.as_deref(), status, headers, body);
        if let Some(word) = statuses.word_for(status, described) {
            return Some(word);
        }
        let is_unclear = statuses.leaves_unclear(described, FinalKind::of(status, None));
        is_unclear.then_some(Word::Ambiguous)
    }

    /// Classifies an `outcome` that an operator has entered. `None` if the rule contradicts what
    /// its status says, so that the outcome must not be stored.
    ///
    /// The operator may not know the rule. Whoever records a bare 200 means "paid", also if the
    /// shop declines with 200.
    #[must_use]
    pub fn kind_of_supplied(&self, outcome: &Outcome) -> Option<FinalKind> {
        let status = outcome.recorded_status();
        let usual = outcome.kind();

        // What the rule says about the outcome. `None` if the rule has no say: the service's own
        // header outranks it, and so does a clear status without a response (a tombstone).
        let word = match outcome {
            Outcome::Response(response) if has_outcome_header(response) => None,
            Outcome::Response(response) => {
                self.word_for(status, &response.headers, Some(&response.body))
            }
            Outcome::Tombstone { .. } if usual.is_success() || usual.is_failure() => None,
            Outcome::Tombstone { .. } => self.word_for(status, &[], None),
        };
        let Some(word) = word else { return Some(usual) };

        // The rule would not have stored this response. Accept it only if its status claims no more
        // than the rule does: no clear result for `ambiguous`, and no success for the other words.
        if !word.is_final() {
            let agrees = if word == Word::Ambiguous {
                !usual.is_success() && !usual.is_failure()
            } else {
                !usual.may_be_receipt()
            };
            return agrees.then_some(usual);
        }

        let by_rule = FinalKind::of(status, Some(word));
        let is_opposite = (usual.is_success() && by_rule.is_failure())
            || (usual.is_failure() && by_rule.is_success());
        (!is_opposite).then_some(by_rule)
    }
}

/// Whether `response` classifies itself, with a valid [`OUTCOME_HEADER`].
fn has_outcome_header(response: &Response) -> bool {
    let mut headers = response.headers.iter();
    headers.any(|(name, value)| name == OUTCOME_HEADER && Word::read(value).is_some())
}
