//! How the workers of one Envoy share `limits.listening_max`, the limit on *long calls*.
//!
//! A long call is an upstream call with an extended timeout. It stays open after its client has got
//! a timeout error, so that the filter can still store a late response.
//!
//! Envoy's circuit breakers count the calls of all workers together. With a limit for each worker,
//! a large Envoy could fill them with calls that only wait for a late response, and new payments
//! would be rejected.
//!
//! So each root context writes its number of calls with an extended timeout into Envoy's shared
//! data, and reads those of the others. The sum can be a few calls behind. A root context that dies
//! leaves its entry, which expires.

use crate::filter::host::Host;

/// The key in Envoy's shared data for each worker's count of upstream calls with an extended
/// timeout.
const NAME: &str = "latchkey-long-calls";

/// Between two ticks, a root context publishes its count of upstream calls with an extended timeout
/// to the other workers only if the count has changed by this much.
const STEP: usize = 16;

/// The age at which a count in Envoy's shared data belongs to a dead root context. A live root
/// context renews its count every second while it has calls with an extended timeout.
const EXPIRY_S: u64 = 5;

/// The size of an entry in Envoy's shared data: a root context's id, its call count and the time,
/// eight bytes each.
const ENTRY_BYTES: usize = 24;

/// One root context's count of upstream calls with an extended timeout, in Envoy's shared data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Entry {
    root: u64,
    calls: u64,
    unix_s: u64,
}

/// The count of upstream calls with an extended timeout that this root context last published to
/// the other workers.
pub(super) struct LongCalls {
    published: Entry,
}

impl LongCalls {
    /// `root` is a random number that identifies this root context in Envoy's shared data.
    pub(super) fn new(root: u64) -> Self {
        Self { published: Entry { root, ..Entry::default() } }
    }

    /// Whether the number of upstream `calls` with an extended timeout has changed so much that it
    /// must be published to the other workers before the next tick.
    pub(super) fn is_far_from(&self, calls: usize) -> bool {
        self.published.calls.abs_diff(calls as u64) >= STEP as u64
    }

    /// Publishes this root context's count of `calls` with an extended timeout, and returns the sum
    /// of all other counts.
    pub(super) fn exchange(&mut self, host: &dyn Host, calls: usize) -> usize {
        let own = Entry { root: self.published.root, calls: calls as u64, unix_s: host.unix_s() };
        let (bytes, version) = host.shared_data(NAME);
        let stored: Vec<_> = bytes.chunks(ENTRY_BYTES).filter_map(Entry::decode).collect();

        let mut others = stored.clone();
        others
            .retain(|entry| entry.root != own.root && entry.unix_s.abs_diff(own.unix_s) < EXPIRY_S);
        let elsewhere = others.iter().fold(0, |sum, entry| entry.calls.saturating_add(sum));

        // Skip the write if it would say nothing new. An entry has the time in seconds, so one with
        // calls is rewritten each second. Without calls, the entry is removed once.
        let is_current = if calls > 0 { stored.contains(&own) } else { self.published.calls == 0 };
        if is_current || write_entries(host, others, own, version) {
            self.published = own;
        }

        usize::try_from(elsewhere).unwrap_or(usize::MAX)
    }
}

/// Replaces the shared data with the entries of the `others`, and the `own` one if it has calls.
/// Returns false if another root context has changed the data since `version`. The next tick then
/// retries.
fn write_entries(host: &dyn Host, others: Vec<Entry>, own: Entry, version: u32) -> bool {
    let mut entries = others;
    if own.calls > 0 {
        entries.push(own);
    }

    let bytes: Vec<_> = entries.iter().flat_map(Entry::encode).collect();
    host.set_shared_data(NAME, &bytes, version)
}

impl Entry {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let ([root, calls, unix_s], []) = bytes.as_chunks() else { return None };
        let [root, calls, unix_s] = [*root, *calls, *unix_s].map(u64::from_le_bytes);
        Some(Self { root, calls, unix_s })
    }

    fn encode(&self) -> Vec<u8> {
        [self.root, self.calls, self.unix_s].map(u64::to_le_bytes).concat()
    }
}
