//! What is stored about the questions for a key: whose turn it is, when the next one is due, and the answers.

use latchkey_api::questions::{AnsweredQuestion, KeyQuestions};
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Record;
use latchkey_state::tables::Table;
use latchkey_state::{Collection, Name, StoreError};
use serde::{Deserialize, Serialize};

use crate::Admin;

/// The row of one key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredQuestions {
    fence: u64,
    next_at_us: u64,
    stopped_because: Option<String>,
    answers: Vec<AnsweredQuestion>,
}

/// The questions about the key with this `record`, also after it was decided. `None` if no server has asked.
pub(crate) async fn of_key(
    admin: &Admin,
    identity: Identity,
    record: &Record,
) -> Result<Option<KeyQuestions>, StoreError> {
    let table = Table::<StoredQuestions>::new(admin.driver.side_data(), Collection::Questions);
    let Some(stored) = table.get(Name(identity.0)).await? else { return Ok(None) };
    let is_current = stored.fence == record.fence.0;
    Ok(Some(KeyQuestions {
        answers: stored.answers,
        next_at_us: is_current.then_some(stored.next_at_us),
        stopped_because: stored.stopped_because.filter(|_| is_current),
    }))
}
