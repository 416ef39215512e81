//! An order's tries in the store.

use prost::Message;

use super::checks::{Decoded, fixed};
use super::stored::{check_record, decode_state, encode_state, to_message};
use super::{WireError, record_v1 as wire};
use crate::key::identity::Identity;
use crate::record::Record;
use crate::record::order::Try;

pub(super) fn encode_try(facts: Try) -> wire::Try {
    let Try { key, own_state, is_unfinished, is_reopened, earlier, dropped_declines } = facts;
    let own_state = own_state.and_then(|state| match encode_state(state) {
        wire::record::State::InProgress(it) => Some(wire::r#try::OwnState::InProgress(it)),
        wire::record::State::Completed(it) => Some(wire::r#try::OwnState::Completed(it)),
        wire::record::State::Retryable(it) => Some(wire::r#try::OwnState::Retryable(it)),
        // The record's own state says that.
        wire::record::State::Held(_) => None,
    });
    wire::Try {
        key: key.map(|key| key.0.to_vec()).unwrap_or_default(),
        own_state,
        is_unfinished,
        is_reopened,
        earlier: earlier.into_iter().map(|tried| to_message(tried).encode_to_vec()).collect(),
        dropped_declines,
    }
}

pub(super) fn decode_try(facts: wire::Try) -> Decoded<Try> {
    let own_state = facts.own_state.map(|state| match state {
        wire::r#try::OwnState::InProgress(it) => wire::record::State::InProgress(it),
        wire::r#try::OwnState::Completed(it) => wire::record::State::Completed(it),
        wire::r#try::OwnState::Retryable(it) => wire::record::State::Retryable(it),
    });
    Ok(Try {
        key: if facts.key.is_empty() { None } else { Some(Identity(fixed(&facts.key, "key")?)) },
        own_state: own_state.map(decode_state).transpose()?,
        is_unfinished: facts.is_unfinished,
        is_reopened: facts.is_reopened,
        earlier: facts.earlier.iter().map(|bytes| decode_earlier(bytes)).collect::<Decoded<_>>()?,
        dropped_declines: facts.dropped_declines,
    })
}

fn decode_earlier(bytes: &[u8]) -> Decoded<Record> {
    let message =
        wire::Record::decode(bytes).map_err(|error| WireError::Undecodable(error.to_string()))?;
    if message.of_order.as_ref().is_none_or(|facts| !facts.earlier.is_empty()) {
        return Err(WireError::OutOfRange("earlier"));
    }
    check_record(message)
}
