//! Parses the first release's records: Redis hashes with text fields. `state/src/redis/prelude.lua`
//! at `ee00a7c` describes the fields.

use std::collections::BTreeMap;

use latchkey_core::hex;
use latchkey_core::wire::record_v1::record::State;
use latchkey_core::wire::record_v1::{Completed, Held, InProgress, Past, Record, Retryable};
use latchkey_core::wire::state_v1::{Candidate, Fingerprint, OnAmbiguous, Subject, Terms};
use latchkey_core::wire::{FirstRecord, Message as _};

pub(super) type Fields = BTreeMap<String, Vec<u8>>;

/// Parses a key's record in the first release's format. `None` if the record is damaged.
pub(super) fn read(fields: &Fields) -> Option<FirstRecord> {
    let text = |name| str::from_utf8(fields.get(name)?).ok();
    // The head has the format's version, a letter for the state, six values, and in `rest` three
    // words that depend on the state.
    let ["1", letter, execution, fence, attempt, sent, revision, changed_at, rest] =
        words(text("head")?, ' ')?
    else {
        return None;
    };
    let fingerprint = fingerprint(text("fingerprint")?)?;
    let history =
        text("past").unwrap_or_default().split_terminator(';').map(past).collect::<Option<_>>()?;

    // Fields that the first release did not have stay empty.
    let record = Record {
        journal: None,
        of_order: None,
        trail: None,
        listening: Vec::new(),
        timed_out_at_us: 0,
        kept_until_us: 0,
        closed: 0,
        is_said_done: false,
        attempts: None,
        subject: Subject::decode(&fields.get("subject")?[..]).ok(),
        candidate: Some(Candidate {
            fingerprint: Some(fingerprint),
            upstream_key: text("derived_key")?.to_owned(),
            recipe: 0,
            ..Candidate::default()
        }),
        terms: terms(words(text("terms")?, ' ')?),
        execution: hex::decode(execution)?,
        fence: number(fence)?,
        attempt: number(attempt)?,
        sent: number(sent)?,
        revision: number(revision)?,
        created_at_us: number(text("created_at")?)?,
        changed_at_us: number(changed_at)?,
        history,
        gateway: text("gateway").unwrap_or_default().to_owned(),
        state: state(letter, words(rest, ' ')?),
    };

    FirstRecord::new(record, fields.get("outcome").map_or(&[], Vec::as_slice))
}

fn fingerprint(text: &str) -> Option<Fingerprint> {
    let [version, digest, secret] = words(text, ':')?;
    Some(Fingerprint {
        version: number(version)?,
        secret: secret.to_owned(),
        digest: hex::decode(digest)?,
    })
}

/// Parses an earlier execution of the key: `execution:fence:suspected`. The last word says whether
/// it is a suspected duplicate.
fn past(text: &str) -> Option<Past> {
    let [execution, fence, suspected] = words(text, ':')?;
    Some(Past {
        execution: hex::decode(execution)?,
        fence: number(fence)?,
        suspected: suspected == "1",
    })
}

fn terms([on_ambiguous, attempts_max, lease, ttl, held_ttl]: [&str; 5]) -> Option<Terms> {
    let on_ambiguous = if on_ambiguous == "r" { OnAmbiguous::Reexecute } else { OnAmbiguous::Hold };
    Some(Terms {
        outcomes: 0,
        asks: false,
        on_ambiguous: on_ambiguous.into(),
        attempts_max: number(attempts_max)?,
        lease_us: number(lease)?,
        ttl_us: number(ttl)?,
        held_ttl_us: number(held_ttl)?,
        strangers: None,
        derives_key: None,
        second_person: false,
        label_repeats: false,
    })
}

/// Parses a state: `p` is in progress, `c` completed, `r` retryable, and `h` held.
fn state(letter: &str, words: [&str; 3]) -> Option<State> {
    Some(match (letter, words) {
        ("p", [claimed_at, lease_until, _]) => State::InProgress(InProgress {
            claimed_at_us: number(claimed_at)?,
            lease_until_us: number(lease_until)?,
            gateway: String::new(),
        }),
        // The word says who completed the key: an operator, or an execution by its id.
        ("c", ["operator", ..]) => State::Completed(Completed::default()),
        ("c", [by, ..]) => State::Completed(Completed { by: hex::decode(by)?, outcome: None }),
        ("r", [status, not_before, flags]) => State::Retryable(Retryable {
            last_status: number(status)?,
            not_before_us: number(not_before)?,
            // `flags` has two digits: whether the outcome is unknown, and whether the key was
            // released.
            unknown: !flags.starts_with('0'),
            released: flags.ends_with('1'),
        }),
        ("h", [status, lost, _]) => {
            State::Held(Held { last_status: number(status)?, lost_lease: lost == "1" })
        }
        _ => return None,
    })
}

/// Splits `text` into exactly `N` words. The last one has all the rest.
fn words<const N: usize>(text: &str, separator: char) -> Option<[&str; N]> {
    text.splitn(N, separator).collect::<Vec<_>>().try_into().ok()
}

fn number<T: std::str::FromStr>(word: &str) -> Option<T> {
    word.parse().ok()
}
