//! How many questions this server has sent, for its metrics.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use latchkey_api::questions::Answer;

/// How many questions about the keys of one rule got one answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuestionCount {
    /// The rule's name.
    pub rule: String,
    /// What the service said.
    pub answer: Answer,
    /// How often, since the server started.
    pub count: u64,
}

/// The server's settings name the rules, so the map stays small. No change can leave it half done, so a
/// poisoned lock is safe to use.
#[derive(Default)]
pub(crate) struct QuestionCounts(Mutex<BTreeMap<(String, Answer), u64>>);

impl QuestionCounts {
    pub(crate) fn add(&self, rule: &str, answer: Answer) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((rule.to_owned(), answer)).or_default() += 1;
    }

    pub(crate) fn all(&self) -> Vec<QuestionCount> {
        let counts = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        counts
            .into_iter()
            .map(|((rule, answer), count)| QuestionCount { rule, answer, count })
            .collect()
    }
}
