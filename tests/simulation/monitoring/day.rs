//! What a seed chooses for a shop's day: its traffic, what else calls it, and up to two faults.

use fastrand::Rng;
use serde_json::{Value, json};

use super::{Request, configuration, rule};

/// Who the rule's clients are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clients {
    /// A few programs with keys, each with its name.
    Merchants(u64),
    /// Each payment has a new name.
    Customers,
    /// Browsers without names or keys.
    Sessions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Clients change a header. An empty value removes it.
    Header(&'static str, &'static str),
    /// Clients send another operation than the rule's condition names.
    Operation,
    /// All gateways get a rule for another path.
    Rule,
    /// A gateway dies, and still gets its share of the requests.
    Gateway,
    /// One gateway reaches no server.
    Link,
    Server,
    StoreIsFull,
    StoreIsAway,
}

/// Requests that are no honest payments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Noise {
    /// It calls the payments' path without a name, a key or a session.
    Scanner,
    /// It tries paths that do not exist.
    PathScanner,
    /// The service answers it with this status.
    Bot(&'static str),
    CheckoutPage,
    /// It sends keys to another path.
    Job,
}

#[derive(Debug)]
pub(super) struct Day {
    pub(super) per_s: f64,
    pub(super) clients: Clients,
    /// Whether the rule for payments only observes. Only the service can make them fail then.
    pub(super) observes: bool,
    /// Whether the first merchant alone has the fault, and alone uses the first gateway.
    pub(super) is_one_client: bool,
    /// The requests a second of another rule.
    pub(super) refunds_per_s: f64,
    /// Each with its start, and its requests a second.
    pub(super) noise: Vec<(Noise, u64, f64)>,
    pub(super) rollout_at_s: Option<u64>,
    /// When the fault begins. Without one, the working day ends then.
    pub(super) turn_at_s: u64,
    pub(super) fault: Option<Fault>,
    /// The share of the payments that a fault of clients or of the service hits.
    pub(super) broken_share: f64,
    /// A second fault: from this time on, the service answers each refund with this status.
    pub(super) refunds_fail: Option<(u64, &'static str)>,
    pub(super) end_s: u64,
}

impl Day {
    pub(super) fn draw(random: &mut Rng) -> Self {
        let per_s = pick(random, &[1.0 / 60.0, 0.05, 0.05, 0.2, 0.2, 0.5, 1.0, 1.0, 3.0, 10.0]);
        let clients = pick(
            random,
            &[
                Clients::Merchants(1),
                Clients::Merchants(3),
                Clients::Merchants(3),
                Clients::Customers,
                Clients::Sessions,
            ],
        );
        let is_one_client = clients == Clients::Merchants(3) && random.bool();
        let seconds_for = |payments: f64| ((payments / per_s) as u64).max(150);
        let turn_at_s = seconds_for(60.0) + random.u64(..60);
        let end_s = turn_at_s + seconds_for(if is_one_client { 135.0 } else { 45.0 });
        let status = pick(random, &["401", "402", "404", "429", "500", "503", "refused", "reset"]);
        let own = if clients == Clients::Sessions {
            Fault::Header("cookie", "renamed=1")
        } else {
            Fault::Header(pick(random, &["idempotency-key", "x-client"]), "")
        };
        let service = Fault::Header("x-answer", status);
        let faults = [
            own,
            own,
            service,
            service,
            service,
            Fault::Header(":path", "/v2/payments"),
            Fault::Header(":method", "PUT"),
            Fault::Operation,
            Fault::Rule,
            Fault::Gateway,
            Fault::Link,
            Fault::Server,
            Fault::StoreIsFull,
            Fault::StoreIsAway,
        ];
        let fault = pick(random, &faults);
        let fault = (random.u8(..3) > 0).then_some(fault);
        let mut noise = Vec::new();
        for kind in [
            Noise::Scanner,
            Noise::PathScanner,
            Noise::Bot(pick(random, &["402", "404", "429"])),
            Noise::CheckoutPage,
            Noise::Job,
        ] {
            let start_s = if matches!(kind, Noise::CheckoutPage | Noise::Job) {
                0
            } else {
                random.u64(turn_at_s / 3..end_s)
            };
            let rate = (per_s * pick(random, &[0.3, 1.0, 4.0])).min(3.0);
            noise.extend(random.bool().then_some((kind, start_s, rate)));
        }
        let rollout_at_s = random.u64(turn_at_s / 4..turn_at_s / 2);
        let rollout_at_s = random.bool().then_some(rollout_at_s);
        let refunds_per_s = pick(random, &[0.0, (3.0 * per_s).min(2.0)]);
        let observes = fault.is_none_or(|fault| fault == service) && random.clone().u8(..4) == 0;
        let can_be_partial = matches!(fault, Some(Fault::Header(..) | Fault::Operation));
        let broken_share =
            if can_be_partial { pick(random, &[0.2, 0.3, 0.5, 0.8, 1.0, 1.0, 1.0]) } else { 1.0 };
        let end_s = turn_at_s + ((end_s - turn_at_s) as f64 / broken_share) as u64;
        let second_fault = (
            random.u64(turn_at_s / 2..turn_at_s + 30),
            pick(random, &["401", "404", "429", "500"]),
        );
        let refunds_fail = (can_be_partial && random.bool()).then_some(second_fault);
        Self {
            broken_share,
            refunds_fail,
            per_s,
            clients,
            observes,
            is_one_client,
            refunds_per_s,
            noise,
            rollout_at_s,
            turn_at_s,
            fault,
            end_s,
        }
    }

    /// Each `version` has another hash.
    pub(super) fn rules(&self, path: &str, version: u64) -> Value {
        // Without `methods`, the rule would also guard a PUT that has a key.
        let matches = json!({"methods": ["POST"], "when": {"body:op": "pay"}});
        let mut payments = rule("payments", &json!({"paths": [path], "match": matches}));
        if self.observes {
            payments["mode"] = json!("observe");
        }
        if self.clients == Clients::Sessions {
            payments["one_at_a_time"] = json!("cookie:sessionid");
            payments.as_object_mut().unwrap().remove("client");
        }
        configuration(&[payments, rule("refunds", &json!({"lease_ms": 30_000 + version}))])
    }
}

impl Noise {
    pub(super) fn request(self, number: u64) -> Request {
        let anonymous = || payment(number, "").with("idempotency-key", "").with("cookie", "");
        match self {
            Self::Scanner => anonymous().with("x-answer", "403"),
            Self::PathScanner => anonymous()
                .with(":path", ["/login.php", "/xmlrpc.php"][number as usize % 2])
                .with("x-answer", "404"),
            Self::Bot(status) => payment(number, "bot").with("x-answer", status),
            Self::CheckoutPage => anonymous().with(":method", "GET"),
            Self::Job => payment(number, "job").with(":path", "/customers"),
        }
    }
}

/// The model of Envoy may let it pass: the ledger notices that.
pub(super) fn payment(number: u64, client: &str) -> Request {
    let request = Request::new("/payments", &format!("key-{number}"), "")
        .with_body(&json!({"op": "pay", "order": number}));
    request
        .with("x-client", client)
        .with("cookie", format!("sessionid=session-{number:016}"))
        .unguarded()
}

fn pick<T: Copy>(random: &mut Rng, all: &[T]) -> T {
    all[random.usize(..all.len())]
}

/// How many independent callers come in a second: a Poisson process.
pub(super) fn arrivals(random: &mut Rng, per_s: f64) -> usize {
    let mut time = 0.0;
    std::iter::repeat_with(|| {
        time -= (1.0 - random.f64()).ln();
        time
    })
    .take_while(|time| *time < per_s)
    .count()
}
