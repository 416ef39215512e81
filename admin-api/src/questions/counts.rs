//! Counts, for metrics, how often this server has asked services whether a request took effect, by
//! rule and answer.

use std::collections::BTreeMap;

use latchkey_api::questions::Answer;
use parking_lot::Mutex;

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

/// The server's settings name the rules, so the map stays small.
#[derive(Default)]
pub(crate) struct QuestionCounts(Mutex<BTreeMap<(String, Answer), u64>>);

impl QuestionCounts {
    pub(crate) fn add(&self, rule: &str, answer: Answer) {
        let mut counts = self.0.lock();
        *counts.entry((rule.to_owned(), answer)).or_default() += 1;
    }

    pub(crate) fn all(&self) -> Vec<QuestionCount> {
        let counts = self.0.lock().clone();
        counts
            .into_iter()
            .map(|((rule, answer), count)| QuestionCount { rule, answer, count })
            .collect()
    }
}
