//! The gateways' reports of results, and whether the admin API counts what the clients have got.

use std::collections::BTreeMap;

use fastrand::Rng;
use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Statistics;
use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{Observations, ObservationsReply};
use latchkey_fuzz::envoy::host::Call;
use latchkey_fuzz::envoy::stream::{ClientResponse, header};
use latchkey_fuzz::envoy::upstream::Upstream;

use crate::clients::problem_code;
use crate::judge::{Breach, Promise};
use crate::store_link::Condition;
use crate::world::World;

/// What the clients of one run have sent and got.
pub(crate) struct Counts {
    /// The client of each open stream, by gateway and stream.
    senders: BTreeMap<(usize, u32), &'static str>,
    /// By client, and by what a client can tell: see [`kind`].
    requests: BTreeMap<(String, String), u64>,
    /// Whether a gateway or a server has died, and so may have lost counts.
    pub(crate) has_deaths: bool,
    /// Reports have their own faults, so that they change no payment's story.
    random: Rng,
}

/// A response that is neither an error nor marked as a replay, or no response at all.
const OTHER: &str = "other";

impl Counts {
    pub(crate) fn new(seed: u64) -> Self {
        let (senders, requests) = Default::default();
        Self { senders, requests, has_deaths: false, random: Rng::with_seed(seed) }
    }

    pub(crate) fn note_request(&mut self, gateway: usize, stream: u32, client: &'static str) {
        self.senders.insert((gateway, stream), client);
    }

    pub(crate) fn note_end(
        &mut self,
        gateway: usize,
        stream: u32,
        response: Option<&ClientResponse>,
    ) {
        let Some(client) = self.senders.remove(&(gateway, stream)) else { return };
        let result = response.and_then(problem_code).unwrap_or_else(|| OTHER.to_owned());
        let is_replay = response
            .is_some_and(|response| header(&response.headers, "idempotent-replayed").is_some());
        *self.requests.entry((client.to_owned(), result)).or_default() += 1;
        *self.requests.entry((client.to_owned(), MARKED_REPLAYS.to_owned())).or_default() +=
            u64::from(is_replay);
    }
}

/// These count among [`OTHER`] too.
const MARKED_REPLAYS: &str = "marked replays";

/// What a client can tell of the result with this `name`.
fn kind(name: &str) -> &str {
    if name.starts_with("idempotency-") { name } else { OTHER }
}

impl World {
    /// Carries a call with reports, and returns its reply. A reply can get lost after a server has taken the call.
    pub(crate) fn carry_reports(&mut self, gateway: usize, call: &Call) -> Upstream {
        let unavailable = Upstream::answer(503, b"the call has failed");
        let at = self.counts.random.usize(..self.servers.len());
        let is_cut_off = self.now_us < self.gateways[gateway].cut_off_until_us;
        if is_cut_off || self.servers[at].link.condition() == Condition::Dead {
            return unavailable;
        }
        // The other reports only feed lists that no run reads.
        let Observations { namespace, results, reports_results, id, .. } =
            Observations::decode(&call.body[..]).unwrap();
        self.servers[at].take_reports(&Observations {
            namespace,
            results,
            reports_results,
            id,
            ..Default::default()
        });
        let is_lost =
            self.has_faults() && self.plan.faults.network > 0 && self.counts.random.u8(..100) < 30;
        if is_lost {
            unavailable
        } else {
            Upstream::answer(200, &ObservationsReply { counts_once: true }.encode_to_vec())
        }
    }

    pub(crate) async fn judge_counts(&mut self) {
        let statistics = self.get(0, "/statistics?minutes=1440&by=client&spans=false").await;
        let statistics: Statistics = serde_json::from_value(statistics).unwrap();
        let (mut counted, mut replayed) = (BTreeMap::<_, u64>::new(), BTreeMap::new());
        for whole in &statistics.wholes {
            replayed.insert(
                whole.client.clone(),
                whole.sums.count_results(|result| result == RequestResult::Replayed),
            );
            for (name, requests) in &whole.sums.results {
                *counted.entry((whole.client.clone(), kind(name).to_owned())).or_default() +=
                    requests;
            }
        }
        let (marked, got): (BTreeMap<_, _>, BTreeMap<_, _>) = self
            .counts
            .requests
            .clone()
            .into_iter()
            .partition(|((_, result), _)| result == MARKED_REPLAYS);
        let is_right = if self.counts.has_deaths {
            counted
                .iter()
                .all(|(names, requests)| got.get(names).is_some_and(|got| got >= requests))
        } else {
            // A duplicate that has waited for a failure gets that response without the mark.
            counted == got
                && marked.iter().all(|((client, _), marked)| replayed.get(client) >= Some(marked))
        };
        if !is_right {
            let text = format!(
                "clients have got {got:?} with {marked:?}, but the counts are {counted:?} with {replayed:?}"
            );
            self.judgement.breaches.push(Breach {
                promise: Promise::CountsAreTrue,
                order: 0,
                text,
            });
        }
    }
}
