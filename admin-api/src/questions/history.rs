//! Servers ask the upstream service whether a request with an unknown outcome took effect. This
//! file stores, for each key, which server asks, when the next question is due, and the answers.
//!
//! A server [begins](begin) a question by compare and swap before it calls the service, so several
//! servers ask once. If that server dies, the key is due again after [`QUESTION`].
//!
//! A *fence* names an attempt of a key, and rises with each one. In a *trial*, a server asks, but
//! answers change no key. A *wish* is an operator's request to ask again.
//!
//! The closures for `update` return the change to the key's row (`None` for no write), and then the
//! caller's result.

use std::time::Duration;

use latchkey_api::questions::{Answer, AnsweredQuestion, KeyQuestions};
use latchkey_core::key::identity::{Identity, framed_digest};
use latchkey_core::questions::UnknownOutcome;
use latchkey_core::record::{Fence, OnAmbiguous, Record};
use latchkey_core::time::{StoreTime, micros};
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Kept, Moment, Name, StoreError};
use serde::{Deserialize, Serialize};

use crate::Admin;

/// How long a server has for one question and its decision.
pub(crate) const QUESTION: Duration = Duration::from_secs(30);

/// How many answers a key keeps.
const ANSWERS_MAX: usize = 12;

/// The row of one key. All but `answers` is about one attempt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredQuestions {
    fence: u64,
    is_trial: bool,
    /// How many questions have begun.
    count: u32,
    /// The id of the server whose question is under way.
    asked_by: Option<String>,
    /// When the next question is due. While one is under way, this is when its server's time is up.
    next_at_us: StoreTime,
    /// Why the server has left the key to a person.
    stopped_because: Option<String>,
    /// Whether an operator has asked again. That also counts if the record says that asking has
    /// ended.
    is_asked_again: bool,
    answers: Vec<AnsweredQuestion>,
}

/// A key that waits for its next question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    /// Since when the question is due. 0 if an operator has wished for it.
    pub(crate) since: StoreTime,
    /// How many questions its latest attempt has had.
    pub(crate) count: u32,
}

/// The attempt that a question is about.
#[derive(Clone, Copy)]
pub(crate) struct AskedAttempt<'a> {
    pub(crate) identity: Identity,
    pub(crate) record: &'a Record,
    pub(crate) is_trial: bool,
    pub(crate) is_lookup: bool,
    pub(crate) unknown: UnknownOutcome,
}

/// What an operator's wish for a question has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AskedAgain {
    /// A question is due now, or is under way.
    Due,
    /// The key's rule did not say `ask` when the request ran, so its service may not know the key.
    NeverAsked,
}

impl AskedAttempt<'_> {
    /// A lookup is stored as a trial. Neither shows that the service knows the key, so neither may
    /// lead to a real question, whose "not done" would release the key.
    pub(crate) const fn is_stored_as_trial(&self) -> bool {
        self.is_trial || self.is_lookup
    }

    /// Whether the server asks about it without an operator's wish.
    fn is_asked_anyway(&self) -> bool {
        self.is_stored_as_trial() || self.record.terms.on_ambiguous == OnAmbiguous::Ask
    }
}

/// A question that this server has the right to send.
pub(crate) struct BegunQuestion<'a> {
    attempt: AskedAttempt<'a>,
    server: &'a str,
    count: u32,
    /// Whether the service has called this key done before.
    pub(crate) was_done: bool,
}

impl StoredQuestions {
    /// Whether `attempt` is due for a question at `now`. The default row stands for a missing one.
    pub(crate) fn due(&self, attempt: &AskedAttempt<'_>, now: StoreTime) -> Option<Due> {
        // If the row is about a later attempt, the caller's record is outdated.
        if self.fence > attempt.record.fence.0 {
            return None;
        }
        let is_wished = self.is_about(attempt) && self.is_asked_again;
        if !attempt.is_asked_anyway() && !is_wished {
            return None;
        }

        if !self.is_about(attempt) {
            // The row is about an earlier attempt, or was written in the other mode. While the
            // settings of a fleet change, a trial must not take this attempt from a server that
            // follows answers. A lookup takes it once no server has asked for a while.
            // The time of an operator's wish is 0.
            let is_abandoned =
                self.next_at_us > StoreTime(0) && now.since(self.next_at_us) > 4 * QUESTION;
            let is_taken = attempt.is_stored_as_trial()
                && self.fence == attempt.record.fence.0
                && !(attempt.is_lookup && is_abandoned);
            return (!is_taken).then_some(Due { since: attempt.unknown.ask_from, count: 0 });
        }

        // A trial must not change the record, so only this row says that it has stopped asking.
        // Outside of a trial, the record then no longer says `ask`, which was checked above.
        let follows_trial =
            attempt.is_lookup && self.answers.last().is_some_and(|last| !last.is_lookup);
        if self.is_trial && self.stopped_because.is_some() && !follows_trial {
            return None;
        }
        let next_at = self.next_at_us;
        // No pause is this long, so the store's clock has jumped back. Do not wait for it.
        let has_clock_gone_back = next_at.since(now) > 4 * QUESTION;
        (next_at <= now || has_clock_gone_back).then_some(Due { since: next_at, count: self.count })
    }

    const fn is_about(&self, attempt: &AskedAttempt<'_>) -> bool {
        self.fence == attempt.record.fence.0 && self.is_trial == attempt.is_stored_as_trial()
    }

    /// Drops the answers about other requests. A row outlives its key, which can be used again
    /// after a delete or its expiry. And under `once_per`, all keys ("tries") of an order share one
    /// row.
    fn keep_only_answers_about(&mut self, record: &Record) {
        let first_fence = record.created_at.0.min(record.fence.0);
        let is_own = |fence| std::ptr::eq(record.try_with_fence(Fence(fence)), record);
        self.answers.retain(|answer| answer.fence >= first_fence && is_own(answer.fence));
    }

    /// Appends an answer, or counts it if it repeats the last one. A full list drops an old answer.
    fn add(&mut self, new: AnsweredQuestion) {
        if let Some(last) = self.answers.last_mut()
            && is_same_answer(last, &new)
        {
            let count = last.count.saturating_add(1);
            *last = AnsweredQuestion { count, ..new };
            return;
        }

        if self.answers.len() >= ANSWERS_MAX {
            // Whoever decides the key must see that the service has once called it done.
            let oldest_other = self.answers.iter().position(|answer| answer.answer != Answer::Done);
            self.answers.remove(oldest_other.unwrap_or(0));
        }
        self.answers.push(new);
    }

    /// The write that stores this row. It lasts as long as the key would if a person resolved it at
    /// the last moment.
    fn put(self, record: &Record) -> RowChange<Self> {
        let end = record.expires_at().plus(record.resolved_retention());
        RowChange::Put(self, Kept::Until(end))
    }
}

fn is_same_answer(one: &AnsweredQuestion, other: &AnsweredQuestion) -> bool {
    one.fence == other.fence
        && one.answer == other.answer
        && one.status == other.status
        && one.is_trial == other.is_trial
        && one.is_lookup == other.is_lookup
        && one.detail == other.detail
}

pub(crate) fn table(admin: &Admin) -> Table<StoredQuestions> {
    Table::new(admin.driver.side_data(), Collection::Questions)
}

/// The questions about the key with this `record`, also after it was decided. `None` if no server
/// has asked.
pub(crate) async fn of_key(
    admin: &Admin,
    identity: Identity,
    record: &Record,
) -> Result<Option<KeyQuestions>, StoreError> {
    let Some(mut stored) = table(admin).get(Name(identity.0)).await? else { return Ok(None) };
    stored.keep_only_answers_about(record);
    for answer in stored.answers.iter_mut().filter(|answer| answer.is_lookup) {
        answer.is_trial = false;
    }
    let is_current = stored.fence == record.fence.0;
    if !is_current && stored.answers.is_empty() {
        return Ok(None);
    }

    let Moment { now, resumed_at, .. } = admin.driver.moment();
    let is_planned = is_current
        && stored.asked_by.is_none()
        && stored.stopped_because.is_none()
        && record.needs_decision(now, resumed_at);
    Ok(Some(KeyQuestions {
        answers: stored.answers,
        next_at_us: is_planned.then_some(stored.next_at_us.max(record.changed_at)),
        stopped_because: if is_current { stored.stopped_because } else { None },
    }))
}

/// Takes the right to send the next question. `None` if none is due, or another server was first.
pub(crate) async fn begin<'a>(
    admin: &Admin,
    attempt: AskedAttempt<'a>,
    server: &'a str,
) -> Result<Option<BegunQuestion<'a>>, StoreError> {
    let take = |stored: Option<StoredQuestions>, moment: Moment| {
        let mut stored = stored.unwrap_or_default();
        let Some(due) = stored.due(&attempt, moment.now) else { return (None, None) };

        stored.keep_only_answers_about(attempt.record);
        let was_done = stored.answers.iter().any(|answer| answer.answer == Answer::Done);
        let count = due.count.saturating_add(1);
        let begun = StoredQuestions {
            fence: attempt.record.fence.0,
            is_trial: attempt.is_stored_as_trial(),
            count,
            asked_by: Some(server.to_owned()),
            next_at_us: moment.now.plus(QUESTION),
            stopped_because: None,
            is_asked_again: stored.is_asked_again && stored.is_about(&attempt),
            answers: stored.answers,
        };
        (Some(begun.put(attempt.record)), Some(BegunQuestion { attempt, server, count, was_done }))
    };
    table(admin).update(Name(attempt.identity.0), take).await
}

/// Makes a question about `attempt` due at once, also if the server had stopped asking.
pub(crate) async fn ask_again(
    admin: &Admin,
    attempt: AskedAttempt<'_>,
) -> Result<AskedAgain, StoreError> {
    let wish = |stored: Option<StoredQuestions>, moment: Moment| {
        let mut stored = stored.unwrap_or_default();
        stored.keep_only_answers_about(attempt.record);
        // The rule did not say `ask`, and no real answer shows that the service knows the key.
        if !attempt.is_asked_anyway() && stored.answers.iter().all(|answer| answer.is_trial) {
            return (None, AskedAgain::NeverAsked);
        }

        let is_under_way = stored.asked_by.is_some() && stored.next_at_us > moment.now;
        if stored.fence > attempt.record.fence.0 || (is_under_way && stored.is_about(&attempt)) {
            return (None, AskedAgain::Due);
        }

        // The default `next_at_us` is 0, so the question is due at once.
        let wished = StoredQuestions {
            fence: attempt.record.fence.0,
            is_trial: attempt.is_stored_as_trial(),
            is_asked_again: true,
            answers: stored.answers,
            ..StoredQuestions::default()
        };
        (Some(wished.put(attempt.record)), AskedAgain::Due)
    };
    table(admin).update(Name(attempt.identity.0), wish).await
}

impl BegunQuestion<'_> {
    /// Stores `answer`, and begins the pause before the next question.
    pub(crate) async fn end(
        &self,
        admin: &Admin,
        answer: &AnsweredQuestion,
        stopped_because: Option<&str>,
    ) -> Result<(), StoreError> {
        let pause = self.attempt.unknown.pause_after_question(self.count, answer.at_us);
        let pause = with_jitter(pause, self.attempt.identity, self.count);

        let end = |stored: Option<StoredQuestions>, moment: Moment| {
            let mut stored = stored.unwrap_or_default();
            stored.add(answer.clone());
            let is_still_ours = stored.is_about(&self.attempt)
                && stored.count == self.count
                && stored.asked_by.as_deref() == Some(self.server);
            if is_still_ours {
                stored.asked_by = None;
                stored.next_at_us = moment.now.plus(pause);
                stored.stopped_because = stopped_because.map(str::to_owned);
                stored.is_asked_again &= stopped_because.is_none();
            }
            (Some(stored.put(self.attempt.record)), ())
        };
        table(admin).update(Name(self.attempt.identity.0), end).await
    }
}

/// Up to a quarter less, so that the keys of one outage drift apart. A digest is as even as a
/// random number, and lets the simulation repeat a run.
fn with_jitter(pause: Duration, identity: Identity, count: u32) -> Duration {
    let digest = framed_digest([&identity.0[..], &count.to_be_bytes()]);
    let jitter = u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default());
    pause - Duration::from_micros(jitter % (micros(pause) / 4 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_history_keeps_its_done() {
        let mut stored = StoredQuestions::default();
        for number in 0..100 {
            stored.add(AnsweredQuestion {
                at_us: StoreTime(number),
                count: 1,
                fence: 1,
                attempt: 1,
                answer: if number == 0 { Answer::Done.into() } else { Answer::StillWorking.into() },
                status: None,
                detail: format!("step {number}"),
                result: String::new(),
                is_trial: false,
                is_lookup: false,
            });
        }
        assert_eq!(stored.answers.len(), ANSWERS_MAX);
        assert_eq!(stored.answers[0].answer, Answer::Done);
        assert_eq!(stored.answers[ANSWERS_MAX - 1].detail, "step 99");
    }
}
