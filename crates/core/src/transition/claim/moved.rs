//! Handles a claim that finds no record in the store, but a pointer to where its key has moved.
//!
//! A key's name in the store changes if its rule changes, as in how it names clients. The old name
//! then gets a pointer to the new one, so that a gateway with the old rule does not take the key
//! for new, and run the request again.

use super::attempt;
use crate::key::identity::Identity;
use crate::operation::{Claim, Detour, Reply, Verdict};
use crate::transition::{Env, Step};

/// Handles a claim that finds a pointer instead of its key's record. `target` is the storage name
/// it points to.
pub(in crate::transition) fn claim_moved_key(target: Identity, claim: &Claim, env: &Env) -> Step {
    // Two names point at each other, and the server has chosen this one to break the cycle. So
    // ignore the pointer, and create the record here.
    if env.void_mark == Some(target) {
        return attempt::first(claim, env);
    }
    // The gateway can follow the pointer only if its rule lists the target as a previous name.
    let known_as = claim.previous.iter().position(|previous| Identity::of(previous) == target);
    let reply = match known_as {
        Some(index) => Reply::ClaimAgain(Detour::Name(index)),
        None => Reply::NotClaimed(Verdict::RuleChanged),
    };
    Step::unchanged(None, reply)
}
