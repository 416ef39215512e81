//! The allowed ranges of the configuration's fields, and the default timeouts for the upstream call
//! and for awaiting its late response.
//!
//! Each range has its reason. The published schema has the ranges too.

/// The most memory for buffered bodies: half of the 1 GiB that Envoy gives a VM.
pub(crate) const BYTES_MAX: u64 = 512 * 1024 * 1024;
pub(crate) const EXECUTIONS_MAX: u32 = 65_536;
pub(crate) const WAITERS_MAX: u32 = 65_536;
pub(crate) const RULES_MAX: usize = 256;

/// With a shorter timeout, most calls to the server over a network would fail.
pub(crate) const STATE_TIMEOUT_MIN_MS: u32 = 10;
/// The longest timeout for calls to the Latchkey server. With a longer timeout, a delayed duplicate
/// of a call could arrive after the shortest lease has expired.
pub const STATE_TIMEOUT_MAX_MS: u32 = 3_000;

/// The shortest lease: twice the longest outage that a server does not notice, plus the error of
/// its estimate of the store's clock. So an unnoticed outage cannot end a lease.
pub(crate) const LEASE_MIN_MS: u64 = 5_000;
/// The longest lease: an hour. The keys of a dead gateway are blocked for this long.
pub(crate) const LEASE_MAX_MS: u64 = 60 * 60 * 1_000;
/// The longest retention of a key, 90 days: twice the longest that a payment provider documents.
pub(crate) const TTL_MAX_S: u64 = 90 * 24 * 60 * 60;

/// The default timeout for the upstream: twice Envoy's default for routes, because an execution
/// outlives its client.
pub const EXECUTE_TIMEOUT_DEFAULT_MS: u32 = 30_000;
/// The longest timeout for the upstream: an hour.
pub const EXECUTE_TIMEOUT_MAX_MS: u32 = 60 * 60 * 1_000;
/// How long a gateway waits for a response after the timeout, by default. Queues of application
/// servers and calls to providers end within five minutes.
pub(crate) const LISTEN_DEFAULT_MS: u32 = 5 * 60 * 1_000;
/// The longest wait for a response after the timeout: an hour.
pub(crate) const LISTEN_MAX_MS: u32 = 60 * 60 * 1_000;
/// The largest stored response body. It travels in one call to the server, which is capped at
/// 4 MiB.
pub(crate) const RESPONSE_BODY_MAX_BYTES: u32 = 3 * 1024 * 1024;
/// The highest limit for a request body. The Wasm VM keeps whole requests in memory, and Envoy's
/// HTTP calls from a filter return up to 32 MiB.
pub(crate) const REQUEST_BODY_MAX_BYTES: u32 = 32 * 1024 * 1024;
/// The highest `attempts_max`. Senders of webhooks retry for weeks.
pub(crate) const ATTEMPTS_MAX: u32 = 10_000;
/// The longest `Retry-After`: an hour.
pub(crate) const RETRY_AFTER_MAX_S: u32 = 60 * 60;
/// The longest that a duplicate waits for a running request: five minutes, Envoy's default idle
/// timeout for streams.
pub const WAIT_MAX_MS: u32 = 5 * 60 * 1_000;

/// The lowest HTTP status that a configuration may list. A 1xx is only an interim response.
pub(crate) const STATUS_MIN: u16 = 200;
pub(crate) const STATUS_MAX: u16 = 599;
/// HTTP statuses for a reused key: 422 from the IETF Idempotency-Key draft (§2.7), and those that
/// payment providers use.
pub(crate) const MISMATCH_STATUSES: [u16; 3] = [422, 409, 400];

/// The longest name in the configuration. Names are kept with every record and shown to people.
pub(crate) const NAME_BYTES_MAX: usize = 128;
/// The most headers in one list of a rule. Each is looked up in every request.
pub(crate) const HEADERS_MAX: usize = 32;
/// The most request parts, such as headers, that form a key, and the most fallback lists of them.
/// Each is looked for in every request.
pub(crate) const PARTS_MAX: usize = 8;
/// The most HTTP methods that a rule may list. This exceeds the number of standard methods.
pub(crate) const METHODS_MAX: usize = 16;
/// The most hosts that a rule may list. Each is matched against every request.
pub(crate) const HOSTS_MAX: usize = 64;
/// The most paths that a rule may list. Each is matched against every request.
pub const PATHS_MAX: usize = 256;
/// The longest request line that most servers accept.
pub const PATH_BYTES_MAX: usize = 8 * 1024;
/// The longest regular expression for a path. It is tried on every request.
pub(crate) const PATTERN_BYTES_MAX: usize = 1024;

/// The most fingerprints per request that a rule may ask for: two fingerprint versions under four
/// secrets.
pub const CANDIDATES_MAX: usize = 8;

/// The most fingerprints that a claim may carry. Each has variants, such as with and without its
/// implied headers, and the claim has room for the four most likely ones.
pub const CLAIM_CANDIDATES_MAX: usize = 4 * CANDIDATES_MAX;

/// The most earlier store names of a key that a claim may carry, to find records from before a rule
/// change.
pub const PREVIOUS_MAX: usize = 7;

/// The most values that a condition may list for one header or field. Providers have up to a
/// hundred decline codes.
pub(crate) const CHOICES_MAX: usize = 256;

/// The most conditions in a rule's `outcomes`. Each is tried on every response.
pub(crate) const CONDITIONS_MAX: usize = 64;

/// The largest size of a rule's `outcomes` as JSON. Each claim carries them.
pub(crate) const OUTCOMES_BYTES_MAX: usize = 8 * 1024;

/// The longest cooldown of a session: a day. The customer cannot buy again during that time.
pub(crate) const COOLDOWN_MAX_S: u32 = 24 * 60 * 60;

/// The most cookies of one message that are compared. Chromium and Firefox keep 180 for a domain.
pub(crate) const COOKIES_MAX: usize = 256;
