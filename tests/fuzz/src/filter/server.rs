//! Hands the filter's calls to the stand-in for the server, and checks that they are valid.

use latchkey_core::wire::{Message as _, state_v1 as wire};
use latchkey_recordings::MemoryServer;

use crate::envoy::host::Call;
use crate::envoy::stream::header;
use crate::envoy::upstream::Upstream;

/// Applies a batch, or accepts observations.
pub(super) fn answer(server: &MemoryServer, call: &Call) -> Upstream {
    if header(&call.headers, ":path") == Some(b"/state/v1/observations") {
        let taken = wire::Observations::decode(&call.body[..]).expect("valid observations");
        let events = taken.refusals.len() + taken.differing_events.len();
        let reports = taken.observations.len()
            + taken.waited.len()
            + usize::from(taken.results.is_some())
            + events;
        let is_sign_of_life = !taken.worker.is_empty();
        assert!(reports + taken.lost.len() > 0 || is_sign_of_life, "a call that tells nothing");
        let reply = wire::ObservationsReply { counts_once: true };
        return Upstream::answer(200, &reply.encode_to_vec());
    }
    Upstream::answer(200, &server.apply(&call.body).expect("a valid batch"))
}
