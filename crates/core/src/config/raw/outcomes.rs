//! A rule's `outcomes` as users write them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[cfg(feature = "schema")]
use crate::config::schema::StatusOrCondition;
use crate::http::classify::Word;

/// What responses mean. Each list has statuses from 200 to 599, and conditions.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub(in crate::config) struct Outcomes {
    /// The request is done, and its order is paid. With this list, a 2xx or 3xx that fits no list leaves its order unknown.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) succeeded: Vec<Value>,
    /// The request may still succeed. No other request for its order runs until the order is reopened.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) pending: Vec<Value>,
    /// The request has failed, and no money has moved. The same key gets a replay, and another key of the order runs.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) declined: Vec<Value>,
    /// Latchkey stores these responses and replays them. Their status says what was done.
    #[serde(rename = "final")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) final_: Vec<Value>,
    /// Your service did nothing. A retry runs, and so does another key of the order.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) not_done: Vec<Value>,
    /// A retry runs. If the status can hide a success, as 503 can, no other request gets the key or its order.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) retryable: Vec<Value>,
    /// The outcome is unknown. `on_ambiguous` decides about a retry.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) ambiguous: Vec<Value>,
}

impl Outcomes {
    /// The statuses and conditions that the rule lists under `word`, such as `declined`.
    pub(in crate::config) fn list(&self, word: Word) -> &[Value] {
        match word {
            Word::Succeeded => &self.succeeded,
            Word::Pending => &self.pending,
            Word::Declined => &self.declined,
            Word::Final => &self.final_,
            Word::NotDone => &self.not_done,
            Word::Retryable => &self.retryable,
            Word::Ambiguous => &self.ambiguous,
        }
    }
}
