//! What a seed chooses before a run begins: the rule, the service, and which faults may happen.
//!
//! Each kind of fault is off in most runs, so that one kind does not hide what another one finds.

use fastrand::Rng;
use latchkey_core::questions::PATIENCE;
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::micros;
use latchkey_core::transition::Safeguard;
use latchkey_fuzz::envoy::{Manner, Setup};
use serde_json::json;

pub(crate) const MS: u64 = 1_000;
pub(crate) const SECOND: u64 = 1_000 * MS;

/// The store's clock when a run begins.
pub(crate) const EPOCH_US: u64 = 1_800_000_000 * SECOND;

/// Orders and faults begin within this time.
pub(crate) const BUSY_US: u64 = 60 * SECOND;

/// Long enough that keys become overdue.
const LONG_SILENCE_US: u64 = micros(PATIENCE) + 3 * BUSY_US;

pub(crate) const STATE_TIMEOUT_US: u64 = 500 * MS;
pub(crate) const EXECUTE_TIMEOUT_US: u64 = 14 * SECOND;

/// What the service does with a key that it has seen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duplicates {
    /// It runs the request again. That is enough for `hold` and `ask`.
    Run,
    /// It repeats the key's result, or answers 409 while it still works.
    Replayed,
    /// It answers 422, as some providers do for a second invoice with the same number.
    Refused,
    /// It runs the request again, but rolls a request back if its caller hangs up.
    RolledBack,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Faults {
    /// The percentage of calls to a server that get lost, arrive late or arrive twice.
    pub(crate) network: u8,
    /// The percentage of requests with which the service has trouble.
    pub(crate) service: u8,
    /// The percentage of calls whose connection a host refuses.
    pub(crate) gone_hosts: u8,
    /// Whether Envoy calls a broken connection a refused one, so that gateways repeat what was sent. No seed has this.
    pub(crate) false_proofs: bool,
    /// Whether a proxy answers all payments with 503 for a while.
    pub(crate) maintenance: bool,
    /// Until when no question gets an answer, while the operator is away.
    pub(crate) silence_us: u64,
    /// How often a gateway is cut off from the servers, freezes, or dies.
    pub(crate) gateways: u8,
    /// The percentage of attempts right after which their gateway has such a fault.
    pub(crate) after_sending: u8,
    /// How often a server loses its store, freezes, or dies.
    pub(crate) servers: u8,
    /// Whether each gateway has so few places that requests have to queue.
    pub(crate) few_places: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// Whether webhooks and JSON-RPC calls take the place of payments.
    pub(crate) deliveries: bool,
    pub(crate) policy: OnAmbiguous,
    /// Whether the rule has `once_per`. Otherwise the order is only its label.
    pub(crate) once_per: bool,
    /// Whether second tabs send no key.
    pub(crate) keyless: bool,
    /// Whether, under `once_per`, some payments get 202 and fail later.
    pub(crate) pending: bool,
    /// Whether the service also charges in a step before its result, and answers with redirects and further words.
    pub(crate) steps: bool,
    /// Whether the service sends its receipts as event streams, which can break off.
    pub(crate) event_streams: bool,
    /// Whether the service declines in the body of a 200, and the rule has conditions.
    pub(crate) conditions: bool,
    /// Whether the rule has `one_at_a_time` in place of keys.
    pub(crate) sessions: bool,
    pub(crate) duplicates: Duplicates,
    pub(crate) manner: Manner,
    /// `None` leaves the rule's default.
    pub(crate) listen_ms: Option<u32>,
    pub(crate) waits: bool,
    pub(crate) streams: bool,
    pub(crate) attempts_max: u32,
    pub(crate) faults: Faults,
    /// The percentage of payments that the service declines.
    pub(crate) declines: u8,
    /// The percentage of orders that a second tab pays with a new key.
    pub(crate) second_tabs: u8,
    /// The percentage of orders whose first key is sent by two clients, as after a double click.
    pub(crate) twins: u8,
    /// The safeguard that the servers lack. No seed chooses one.
    pub(crate) without: Option<Safeguard>,
}

impl Plan {
    pub(crate) fn draw(random: &mut Rng) -> Self {
        let seed = random.get_seed();
        let policy = one_of(random, [OnAmbiguous::Hold, OnAmbiguous::Ask, OnAmbiguous::Reexecute]);
        let duplicates = if policy.holds() {
            Duplicates::Run
        } else {
            one_of(random, [Duplicates::Replayed, Duplicates::Refused, Duplicates::RolledBack])
        };
        Self {
            deliveries: false,
            policy,
            once_per: seed % 5 >= 3,
            keyless: seed % 5 == 4,
            // A service that forgets duplicates could not tell which of a key's payments has failed.
            pending: seed % 10 >= 8 && duplicates != Duplicates::RolledBack,
            steps: seed % 5 == 3 && policy.holds(),
            conditions: seed % 4 == 1,
            sessions: false,
            event_streams: seed % 3 == 2,
            duplicates,
            manner: one_of(random, [Manner::Direct, Manner::Cluster, Manner::Attached]),
            listen_ms: one_of(random, [None, None, Some(0), Some(20_000)]),
            waits: random.bool(),
            streams: random.bool(),
            attempts_max: one_of(random, [2, 5]),
            faults: Faults {
                network: one_of(random, [0, 0, 10, 35]),
                service: one_of(random, [30, 60, 90]),
                gone_hosts: if seed % 4 == 2 { 60 } else { 0 },
                false_proofs: false,
                maintenance: random.u8(..5) == 0,
                silence_us: if policy == OnAmbiguous::Ask && seed % 7 == 3 {
                    LONG_SILENCE_US
                } else {
                    0
                },
                gateways: one_of(random, [0, 0, 3]),
                after_sending: one_of(random, [0, 5, 15]),
                servers: one_of(random, [0, 0, 3]),
                few_places: seed % 6 == 5,
            },
            declines: one_of(random, [15, 50]),
            second_tabs: one_of(random, [0, 40, 80]),
            twins: 30,
            without: None,
        }
    }

    /// The same rule with the most trouble, so that rare orders of events come within a few seeds.
    pub(crate) fn on_a_bad_day(self) -> Self {
        let faults = Faults { service: 90, after_sending: 15, ..Faults::default() };
        Self { faults, attempts_max: 2, declines: 50, second_tabs: 40, twins: 100, ..self }
    }

    pub(crate) const fn with_deliveries(self) -> Self {
        let faults = Faults { maintenance: false, silence_us: 0, ..self.faults };
        Self {
            deliveries: true,
            policy: OnAmbiguous::Reexecute,
            once_per: false,
            conditions: false,
            faults,
            ..self
        }
    }

    pub(crate) fn gateway_setup(&self) -> Setup {
        let timeout_ms = EXECUTE_TIMEOUT_US / MS;
        let mut execute = match self.manner {
            Manner::Direct => json!({"direct": true, "timeout_ms": timeout_ms}),
            Manner::Cluster => json!({"cluster": "inner", "timeout_ms": timeout_ms}),
            Manner::Attached => json!({"mode": "attached"}),
        };
        if let Some(listen_ms) = self.listen_ms.filter(|_| self.manner != Manner::Attached) {
            execute["listen_ms"] = json!(listen_ms);
        }
        let on_conflict =
            if self.waits { json!({"wait": {"timeout_ms": 9_000}}) } else { json!({"reject": {}}) };
        let mut json = json!({
            "namespace": "shop",
            "secrets": [{"id": "s", "env": "S"}],
            "state": {"cluster": "state", "timeout_ms": STATE_TIMEOUT_US / MS, "stream": self.streams},
            "rules": [{
                "name": "payments",
                "match": {"path_prefix": "/payments"},
                "client": {"header": "x-client"},
                "open_to_strangers": false,
                "label": "body:order",
                "execute": execute,
                "on_conflict": on_conflict,
                "on_ambiguous": self.policy.name(),
                "lease_ms": 5_000,
                "retry": {"attempts_max": self.attempts_max},
            }]
        });
        if self.faults.few_places {
            json["limits"] = json!({"executions_max": 3});
        }
        if self.once_per {
            let rule = json["rules"][0].as_object_mut().unwrap();
            rule.remove("label");
            rule.insert("once_per".to_owned(), json!("body:order"));
            rule.insert("key".to_owned(), json!({"required": !self.keyless}));
            rule.insert("fingerprint".to_owned(), json!({"body": "json", "body_exclude": ["key"]}));
        }
        if self.conditions {
            json["rules"][0]["match"]["when"] = json!({"body:order": {"present": true}});
            let result = |result| json!({"status": 200, "body:result": result});
            json["rules"][0]["outcomes"] = json!({"succeeded": [201, result("Paid")], "pending": [202, result("Redirect")], "declined": [result("Refused")]});
        }
        if self.sessions {
            json["rules"] = json!([{"paths": ["/payments"], "one_at_a_time": "cookie:sessionid", "cooldown_s": 0, "execute": execute}]);
        }
        if self.deliveries {
            json["rules"] = crate::deliveries::rules(&json["rules"][0]);
        }
        let holds = self.policy.holds();
        Setup { json, manner: self.manner, passes: false, holds, response_body_max_bytes: 1 << 20 }
    }
}

pub(crate) fn one_of<T: Copy, const N: usize>(random: &mut Rng, choices: [T; N]) -> T {
    choices[random.usize(..N)]
}
