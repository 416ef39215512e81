//! A server decides on a guess of a key's record, and then tries a compare-and-swap. This file says
//! when the server may send its reply, and for how long that reply lets the gateway own the key
//! (the *lease*).
//!
//! The server and the model checker both call this code. `env.is_enabled` is always true in a
//! server. Only the model checker turns a safeguard off, to show that it is needed.

use super::{Env, Safeguard};
use crate::operation::Reply;
use crate::record::{Record, State};

/// How a server knows the record that it gave to a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certainty {
    /// The record comes from the server's cache, or is a guess.
    Assumed,
    /// The store returned the record during this request.
    Confirmed,
}

/// What a server does after a transition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Write with compare-and-swap. If that succeeds, call [`grant_lease`] and reply.
    Write,
    /// Ask the store for the record, and decide again.
    Confirm,
    /// Send the reply.
    Reply,
}

/// Whether to write, read or reply next. `changed` says whether the transition has changed the
/// record. A server never replies from memory: another one may have changed the record.
#[must_use]
pub fn next(changed: bool, certainty: Certainty, env: &Env) -> Next {
    if changed {
        Next::Write
    } else if certainty == Certainty::Assumed && env.is_enabled(Safeguard::RepliesAreCurrent) {
        Next::Confirm
    } else {
        Next::Reply
    }
}

/// Sets the lease in `reply` to what the `written` record has left. `env` must have the clock that
/// the store returned for the write: the transition used an earlier time, or an estimate.
pub fn grant_lease(reply: &mut Reply, written: &Record, env: &Env) {
    if !matches!(written.state, State::InProgress { .. })
        || !env.is_enabled(Safeguard::LeaseOfRecord)
    {
        return;
    }
    let left = written.lease_left(env.now);
    match reply {
        Reply::Claimed(claimed) => claimed.lease_left = left,
        Reply::Renewed { lease_left } => *lease_left = left,
        Reply::NotClaimed(_)
        | Reply::NeedsRetryToken(_)
        | Reply::Suspended
        | Reply::Full
        | Reply::ClaimAgain(_)
        | Reply::Reported
        | Reply::Fenced(_)
        | Reply::Gone
        | Reply::Void
        | Reply::Operator(_) => {}
    }
}
