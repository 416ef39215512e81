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
    /// `outcomes.succeeded` lists responses that mean that the request is done, and its order is
    /// paid. If a rule has `outcomes.succeeded`, an unlisted 2xx or 3xx leaves it unknown whether
    /// the order is paid.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) succeeded: Vec<Value>,
    /// `outcomes.pending` lists responses whose request may still succeed. No other request for a
    /// pending order runs until you report that its payment failed (`latchkey keys reopen`).
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) pending: Vec<Value>,
    /// `outcomes.declined` lists responses whose request has failed without moving money. After a
    /// decline, the same key gets a replay, and another key for the same order runs.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) declined: Vec<Value>,
    /// `outcomes.final` lists responses that Latchkey stores and replays, and whose status says
    /// what was done.
    #[serde(rename = "final")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) final_: Vec<Value>,
    /// `outcomes.not_done` lists responses that mean that your service did nothing, so a retry or
    /// another key for the same order runs.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) not_done: Vec<Value>,
    /// `outcomes.retryable` lists responses after which a retry runs. After a retryable status that
    /// can hide a success, such as 503, only the same request may use that key or pay that order.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<StatusOrCondition>"))]
    pub(in crate::config) retryable: Vec<Value>,
    /// `outcomes.ambiguous` lists responses that leave the outcome unknown, so `on_ambiguous`
    /// decides about a retry.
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
