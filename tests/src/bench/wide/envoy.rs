//! Requests through Envoy. The cost is the CPU time of Envoy, the server and the store for one request.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};

use super::STORES;
use super::gateway::{prefix_rules, rule};
use super::row::{Job, Row, Work};
use super::site::{ALL_KEYS, Meter, Sites};
use super::traffic::{Body, Payment, SMALL_BYTES};
use crate::stage::StoreKind;

const SMALL: &str = "100 B/1 kB";
const LARGE: &str = "100 kB/1 MB";
const LARGE_BYTES: usize = 100_000;

/// A batch of requests has about this many bytes, but one to 20 requests on each connection.
const BATCH_BYTES: usize = 2_400_000;
const CONNECTIONS: usize = 16;

const UUID: &str = "0b1c2d3e-0000-4000-8000-0123456789ab";

/// Requests of one kind, and what they go through.
#[derive(Clone)]
struct Requests {
    store: StoreKind,
    rules: Vec<Value>,
    payment: Payment,
    /// Whether a retry is kept from the service.
    is_guarded: bool,
    is_replayed: bool,
}

pub(super) fn rows() -> Vec<Row> {
    [small_requests(), many_rules(), bodies(), responses(), vec![idle()]]
        .into_iter()
        .flatten()
        .collect()
}

/// Rules for all features, by the first part of their paths.
fn features() -> Vec<Value> {
    let fields = json!({
        "plain": {},
        "direct": { "execute": { "direct": true } },
        "attached": { "execute": { "mode": "attached" } },
        "optional": { "key": { "required": false } },
        "observe": { "mode": "observe" },
        "session": { "one_at_a_time": "cookie:sessionid" },
        "asks": { "client": { "path": "/me", "field": "id" } },
        "key": { "key": { "body": "id" } },
        "label": { "label": "body:id" },
        "once-per": { "once_per": "body:id" },
        "when": { "match": { "when": { "body:kind": "pay" } } },
        "normalize": { "fingerprint": { "body": "json", "normalize": ["form"] } },
        "webhook": { "source": "stripe-events", "client": { "fixed": "stripe" } },
        "outcomes": { "outcomes": { "succeeded": [{ "body:kind": "pay" }] } },
    });
    fields.as_object().into_iter().flatten().map(|(name, fields)| rule(name, fields)).collect()
}

fn small_requests() -> Vec<Row> {
    const KNOWN_TOKEN: &str = "idempotency-key: key-#\r\nauthorization: Bearer known\r\n";
    const NEW_TOKEN: &str = "idempotency-key: key-#\r\nauthorization: Bearer token-#\r\n";

    let small = |rule, change: fn(Requests) -> Requests| {
        work(move |scale| change(Requests::under(rule).body(Body::json(SMALL_BYTES * scale))))
    };
    let (plain, alone) = (small("plain", |it| it), small("plain", Requests::alone));
    let row =
        |name: &str, work, job: &Job| Row::new(&format!("envoy/{name}"), SMALL, work, job.clone());

    let three_calls =
        Job("Envoy alone for three calls: claim, payment, result", alone.clone().times(3));
    let two_calls = Job("Envoy alone for two calls: request, lookup", alone.clone().times(2));
    let with_call =
        Job("plain payment, and Envoy alone for the question", plain.clone() + alone.clone());
    let (payment, passing) = (Job("plain payment", plain.clone()), Job("Envoy alone", alone));

    let get = |scale| {
        let mut requests = Requests::under("plain").headers("").body(Body::none()).unguarded();
        requests.payment.method = "GET";
        requests.response(SMALL_BYTES * scale)
    };
    let get_alone = Job("Envoy alone", work(move |scale| get(scale).alone()));

    vec![
        row("payment", plain, &three_calls),
        row("replay", small("plain", Requests::replayed), &two_calls),
        row("get", work(get), &get_alone),
        row("post-without-key", small("optional", |it| it.headers("").unguarded()), &passing),
        row("direct", small("direct", |it| it), &payment),
        row("attached", small("attached", |it| it), &payment),
        row("session", small("session", |it| it.headers("cookie: sessionid=s#\r\n")), &payment),
        row("who-calls/known", small("asks", |it| it.headers(KNOWN_TOKEN)), &payment),
        row("who-calls/new", small("asks", |it| it.headers(NEW_TOKEN)), &with_call),
    ]
}

fn many_rules() -> Vec<Row> {
    let with =
        |rules, path: &str| Requests { rules, payment: Payment::to(path), ..Requests::under("") };
    let prefixes = move |count: usize| with(prefix_rules(count), &format!("/r{}/", count - 1));
    let templates = move |count: usize, resource: &str| {
        let template = |number| {
            let path = format!("/v1/accounts/{{account}}/r{number}/{{id}}/pay");
            rule(&format!("r{number}"), &json!({ "paths": [path] }))
        };
        with(
            (0..count).map(template).collect(),
            &format!("/v1/accounts/{UUID}/{resource}/{UUID}/pay"),
        )
    };

    let one_rule = Job("one prefix rule", work(move |_| prefixes(1)));
    let unguarded =
        move |_| Requests { rules: prefix_rules(1), ..templates(1, "notes").unguarded() };
    let last_template = move |scale| templates(10 * scale, &format!("r{}", 10 * scale - 1));
    let row = |name, work, job| Row::new(name, "10/100 rules", work, job);
    vec![
        row("envoy/prefixes", work(move |scale| prefixes(10 * scale)), one_rule.clone()),
        row("envoy/templates/guarded", work(last_template), one_rule),
        row(
            "envoy/templates/unguarded",
            work(move |scale| templates(10 * scale, "notes").unguarded()),
            Job("one prefix rule", work(unguarded)),
        ),
    ]
}

fn bodies() -> Vec<Row> {
    const SIGNATURE: &str =
        "stripe-signature: t=1700000000,v1=5257a869e7ecebeda32affa62cdca3fa#\r\n";
    type Format = fn(usize) -> Body;
    type Change = fn(Requests) -> Requests;

    let large = |rule, format: Format, change: Change| {
        work(move |scale| change(Requests::under(rule).body(format(LARGE_BYTES * scale))))
    };
    let row = |name: &str, rule, format, change| {
        let job = Job("plain payment with the same body", large("plain", format, |it| it));
        Row::new(&format!("envoy/{name}"), LARGE, large(rule, format, change), job)
    };
    // Larger forms are compared by their bytes.
    let short_form = |rule| large(rule, |bytes| Body::form(bytes * 6 / 100), |it| it);
    let same_form = Job("plain payment with the same body", short_form("plain"));
    // Even a plain rule normalises a multipart body, so that is compared with as many bytes of JSON.
    let as_many_bytes =
        Job("plain payment with as many bytes", large("plain", Body::json, |it| it));
    let passing = work(|_| Requests::under("plain")) + large("plain", Body::json, Requests::alone);
    let passing = Job("small payment, and Envoy alone with the same body", passing);

    vec![
        Row::new("envoy/body", LARGE, large("plain", Body::json, |it| it), passing),
        Row::new("envoy/multipart", LARGE, large("plain", Body::multipart, |it| it), as_many_bytes),
        row("key/json", "key", Body::json, |it| it.headers("")),
        row("key/form", "key", Body::form, |it| it.headers("")),
        row("label/json", "label", Body::json, |it| it),
        row("label/form", "label", Body::form, |it| it),
        row("once-per/json", "once-per", Body::json, |it| it),
        row("once-per/form", "once-per", Body::form, |it| it),
        row("normalize/json", "normalize", Body::json, |it| it),
        Row::new("envoy/normalize/form", "6/60 kB", short_form("normalize"), same_form),
        row("when", "when", Body::json, |it| it),
        row("webhook", "webhook", Body::json, |it| it.headers(SIGNATURE)),
        row("observe", "observe", Body::json, Requests::unguarded),
    ]
}

fn responses() -> Vec<Row> {
    let large = |rule, scale| Requests::under(rule).response(LARGE_BYTES * scale);
    let alone = work(move |scale| large("plain", scale).alone());
    let mut rows = Vec::new();
    for (name, store) in STORES {
        let small = move |_| Requests { store, ..Requests::under("plain") };
        let first = move |scale| Requests { store, ..large("plain", scale) };
        if store != StoreKind::Redis {
            let payment = |store| {
                let body = |scale| Body::json(SMALL_BYTES * scale);
                work(move |scale| Requests { store, ..Requests::under("plain").body(body(scale)) })
            };
            let job = Job("plain payment on Redis", payment(StoreKind::Redis));
            rows.push(Row::new(&format!("envoy/payment/{name}"), SMALL, payment(store), job));
        }

        let job = work(small) + alone.clone();
        let job = Job("small payment, and Envoy alone with the same response", job);
        rows.push(Row::new(&format!("envoy/response/{name}"), LARGE, work(first), job));

        let job = work(move |scale| small(scale).replayed()) + alone.clone();
        let job = Job("small replay, and Envoy alone with the same response", job);
        let replay = work(move |scale| first(scale).replayed());
        rows.push(Row::new(&format!("envoy/replayed-response/{name}"), LARGE, replay, job));
    }

    let job = Job("plain payment with the same response", work(move |scale| large("plain", scale)));
    rows.push(Row::new("envoy/outcomes", LARGE, work(move |scale| large("outcomes", scale)), job));
    rows
}

/// The cost of one second without requests.
fn idle() -> Row {
    let second = async |pids: &[u32]| {
        let meter = Meter::start(pids);
        tokio::time::sleep(Duration::from_millis(500)).await;
        Ok(meter.stop() * 2)
    };
    let guarding = Work::new(async move |sites, scale| {
        let site = sites.filled(StoreKind::Sqlite, scale).await?;
        let gateway = site.usual_gateway().await?;
        second(&[site.backend(), vec![gateway.pid()]].concat()).await
    });
    let alone = Work::new(async move |sites, _| {
        second(&[sites.any(StoreKind::Redis).await?.gateway(vec![]).await?.pid()]).await
    });
    let job = Job("two idle programs like Envoy alone", alone.times(2));
    Row::new("envoy/idle-second", ALL_KEYS, guarding, job)
}

fn work(at_scale: impl Fn(usize) -> Requests + 'static) -> Work {
    Work::new(async move |sites, scale| at_scale(scale).cost(sites).await)
}

// === impl Requests ===

impl Requests {
    /// Small first requests on Redis, under one of [`features`].
    fn under(rule: &str) -> Self {
        let (rules, payment) = (features(), Payment::to(&format!("/{rule}/")));
        Self { store: StoreKind::Redis, rules, payment, is_guarded: true, is_replayed: false }
    }

    fn body(mut self, body: Body) -> Self {
        self.payment.body = body;
        self
    }

    /// These replace the header with the key.
    const fn headers(mut self, lines: &'static str) -> Self {
        self.payment.headers = lines;
        self
    }

    const fn response(mut self, bytes: usize) -> Self {
        self.payment.response_bytes = bytes;
        self
    }

    fn unguarded(self) -> Self {
        Self { is_guarded: false, ..self }
    }

    fn replayed(self) -> Self {
        Self { is_replayed: true, ..self }
    }

    fn alone(self) -> Self {
        Self { rules: Vec::new(), ..self.unguarded() }
    }

    async fn cost(self, sites: &mut Sites) -> anyhow::Result<Duration> {
        let Self { store, rules, payment, is_guarded, is_replayed } = self;
        let site = sites.any(store).await?;
        let mut pids = if rules.is_empty() { Vec::new() } else { site.backend() };
        let gateway = site.gateway(rules).await?;
        pids.push(gateway.pid());

        let bytes = payment.body.text.len() + payment.response_bytes;
        let count = (BATCH_BYTES / bytes).clamp(CONNECTIONS, 20 * CONNECTIONS);
        let numbers = site.new_numbers(count);
        let send = async |numbers| payment.send(gateway.address(), numbers, CONNECTIONS).await;
        if is_replayed {
            send(numbers.clone()).await?;
        }

        let (executed_before, meter) = (site.upstream.executions(), Meter::start(&pids));
        send(numbers.clone()).await?;
        let cost = meter.stop() / count as u32;
        let executed = site.upstream.executions();
        ensure!((executed == executed_before) == is_replayed, "wrong number of executions");

        // A rule that does not match would be fast, so one retry shows what has happened.
        let _refused_in_a_session = send(numbers.start..numbers.start + 1).await;
        let was_guarded = site.upstream.executions() == executed;
        ensure!(was_guarded == is_guarded, "a retry shows guarded: {was_guarded}");
        Ok(cost)
    }
}
