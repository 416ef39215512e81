//! Deduplicates notifications across servers, and rate-limits each kind of message.
//!
//! A server takes the minute's turn by compare and swap, posts, and only then notes what the
//! message covered. So a message is repeated if its call fails or its server dies, and is never
//! lost.
//!
//! Each key or finding is known by a digest. A digest is *covered* once a message has told people
//! of it. *Unnamed* items are beyond the limit for digests, and are only counted.
//!
//! A `Situation` has all that is open of one kind, such as stuck keys. A *finding* is a problem on
//! the status page, and a *call* is the HTTP request with a message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{RowChange, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::situation::{Kind, Situation};

/// The shortest time between two calls of one kind.
const PAUSE: Duration = Duration::from_mins(1);

/// A finding is news again once no server has had it for this long. Servers can differ, and trouble
/// can flicker.
const FINDING_KEPT: Duration = PAUSE.saturating_mul(5);

/// The most rows that [`was_notified`] reads. Each kind of message has one row.
const ROWS_MAX: usize = 256;

/// What the store has for one kind of message.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Sent {
    /// When the last call began, in µs since the Unix epoch.
    called_at_us: StoreTime,
    /// When the last successful call began.
    delivered_at_us: StoreTime,
    /// Why the last call has failed.
    failure: Option<String>,
    /// What was open when the last message was sent.
    covered: Covered,
    /// When a server last had a finding of this kind, to the minute.
    found_at_us: StoreTime,
    /// The same for each covered digest.
    each_found_at_us: BTreeMap<String, StoreTime>,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Covered {
    digests: BTreeSet<String>,
    unnamed: u64,
}

/// What people have not heard yet.
pub(super) struct News {
    pub(super) count: u64,
    /// The indexes of the new items in [`Situation::items`].
    pub(super) indexes: Vec<usize>,
}

/// The right to send one message.
pub(super) struct Turn {
    began_at: StoreTime,
    /// The same if a message is repeated with the same news, so that a receiver can drop it.
    pub(super) message_id: String,
    pub(super) news: News,
}

pub(super) enum TurnResult {
    Taken(Turn),
    /// Nothing is new, or the last message is less than a minute old.
    NothingToSend,
    /// The last call has failed for this reason, less than a minute ago.
    WaitsAfterFailure(String),
}

/// Takes the turn, if something is new and no server has called within a minute.
pub(super) async fn take_turn(
    driver: &Driver,
    situation: &Situation,
) -> Result<TurnResult, StoreError> {
    table(driver)
        .update(row_name(situation.kind), |row, moment| {
            decide_turn(row.unwrap_or_default(), situation, moment.now)
        })
        .await
}

/// Decides whether this server sends a message now. It also returns what to write to the store, if
/// anything.
fn decide_turn(
    mut sent: Sent,
    situation: &Situation,
    now: StoreTime,
) -> (Option<RowChange<Sent>>, TurnResult) {
    if is_too_soon(&sent, situation, now) {
        return (
            None,
            sent.failure.map_or(TurnResult::NothingToSend, TurnResult::WaitsAfterFailure),
        );
    }

    let stored = sent.clone();
    if matches!(situation.kind, Kind::Finding(_)) {
        forget_ended_findings(&mut sent, &situation.digests(), now);
    }

    let news = news(&sent.covered, situation);
    if news.count > 0 {
        let message_id = message_id(&sent, situation, &news);
        let turn = Turn { began_at: now, message_id, news };
        return (
            put(Sent { called_at_us: now, found_at_us: now, ..sent }),
            TurnResult::Taken(turn),
        );
    }

    note_nothing_new(&mut sent, situation);
    (if sent == stored { None } else { put(sent) }, TurnResult::NothingToSend)
}

/// Whether the pause after the last call still lasts.
fn is_too_soon(sent: &Sent, situation: &Situation, now: StoreTime) -> bool {
    // The situation must have been read a minute after the last call. Counting from `now` would let
    // a slow server act on what it read before another server's message.
    let is_due = situation.read_at >= sent.called_at_us.plus(PAUSE);
    let has_clock_gone_back = sent.called_at_us > now.plus(PAUSE);
    !is_due && !has_clock_gone_back
}

/// Updates `sent` when no message is needed. An earlier call's failure then no longer matters.
fn note_nothing_new(sent: &mut Sent, situation: &Situation) {
    // Forget what has ended in two cases. If `unnamed` fell from 9 to 5, a rise to 7 would
    // otherwise be no news. And an operator's proposal that was declined can be made again.
    if situation.unnamed < sent.covered.unnamed || situation.kind == Kind::Proposals {
        sent.covered = Covered::of(situation);
    }
    sent.failure = None;
}

/// Uncovers the findings that no server has had for [`FINDING_KEPT`]. The time of one that is
/// still `open` is renewed at most once a minute, to save writes.
fn forget_ended_findings(sent: &mut Sent, open: &BTreeSet<String>, now: StoreTime) {
    let mut kept = BTreeMap::new();
    for digest in &sent.covered.digests {
        let found_at = *sent.each_found_at_us.get(digest).unwrap_or(&sent.found_at_us);
        let unconfirmed = now.distance(found_at);
        if open.contains(digest) && unconfirmed >= PAUSE {
            kept.insert(digest.clone(), now);
        } else if unconfirmed < FINDING_KEPT {
            kept.insert(digest.clone(), found_at);
        }
    }

    sent.covered.digests = kept.keys().cloned().collect();
    sent.found_at_us = kept.values().copied().max().unwrap_or_default();
    sent.each_found_at_us = kept;
}

/// Notes the result of the call, unless it took so long that another server has the turn.
pub(super) async fn end_turn(
    driver: &Driver,
    situation: &Situation,
    turn: &Turn,
    posted: &Result<(), String>,
) -> Result<(), StoreError> {
    let note = |row: Option<Sent>| {
        let sent = row.filter(|sent| sent.called_at_us == turn.began_at)?;
        let mut covered = Covered::of(situation);
        // Findings that have ended only lately stay covered, so that a flicker is no news.
        covered.digests.extend(sent.each_found_at_us.keys().cloned());
        put(match posted {
            Ok(()) => Sent { delivered_at_us: turn.began_at, failure: None, covered, ..sent },
            Err(why) => Sent { failure: Some(why.clone()), ..sent },
        })
    };
    table(driver).update(row_name(situation.kind), |row, _| (note(row), ())).await
}

/// Whether the last message has arrived. `None` if none has been sent.
pub(crate) async fn was_notified(driver: &Driver) -> Result<Option<bool>, StoreError> {
    let rows = table(driver).rows(ROWS_MAX).await?.into_iter().map(|(_, sent)| sent);
    let last =
        rows.filter(|sent| sent.called_at_us > StoreTime(0)).max_by_key(|sent| sent.called_at_us);
    Ok(last.map(|sent| sent.delivered_at_us == sent.called_at_us))
}

impl Covered {
    fn of(situation: &Situation) -> Self {
        Self { digests: situation.digests(), unnamed: situation.unnamed }
    }
}

fn news(covered: &Covered, situation: &Situation) -> News {
    let is_new = |index: &usize| !covered.digests.contains(&situation.items[*index].digest);
    let indexes: Vec<usize> = (0..situation.items.len()).filter(is_new).collect();
    // Subtract the items that were only counted before. Such a key is not new, even if it has a
    // digest now.
    let count = (indexes.len() as u64 + situation.unnamed).saturating_sub(covered.unnamed);
    News { count, indexes }
}

fn message_id(sent: &Sent, situation: &Situation, news: &News) -> String {
    let mut hash = Sha256::new();
    hash.update(format!("{} {} {}", situation.kind.name(), sent.delivered_at_us.0, news.count));
    for index in &news.indexes {
        hash.update(&situation.items[*index].digest);
    }
    format!("msg_{}", hex::encode(&hash.finalize()[..16]))
}

fn put(sent: Sent) -> Option<RowChange<Sent>> {
    Some(RowChange::Put(sent, Kept::Listed))
}

/// The name of the row for `kind`.
///
/// Duplicates do not use their kind's name. Under that name, a store can still have a count from
/// 0.4.0 of all duplicates that there ever were, which would hide new ones.
fn row_name(kind: Kind) -> Name {
    let text = if kind == Kind::SuspectedDuplicates {
        "latchkey.unchecked_duplicates".to_owned()
    } else {
        kind.name()
    };
    Name(Sha256::digest(text).into())
}

fn table(driver: &Driver) -> Table<Sent> {
    Table::new(driver.side_data(), Collection::Notifications)
}
