//! The service gets the same headers with and without a rule, except for those in the manual.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::http1::Message;
use latchkey_tests::scenario::{EVERY_MODE, Mode, check_problem, check_status, play_scripted};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::json;

use crate::keys::certificates::identities::{Identity, Proof, stand_before};

const PAGE: &str = include_str!("../../../../docs/problems.md");
const ENVOY: &str = include_str!("../../../../deploy/envoy.yaml");

const TRACE_ID: &str = "0af7651916cd43dd8448eb211c80319c";

const SENT: [(&str, &[u8]); 14] = [
    ("accept-encoding", b"gzip"),
    ("authorization", b"Bearer a"),
    ("baggage", b"user=7"),
    ("cookie", b"name=Ren\xE9"),
    ("origin", b"https://a.example"),
    ("proxy-authorization", b"Basic YTpi"),
    ("te", b"trailers"),
    ("trailer", b"x-sum"),
    ("x-empty", b""),
    ("x-twice", b"1"),
    ("x-twice", b"2"),
    ("x-forwarded-for", b"127.0.0.9"),
    ("x-forwarded-client-cert", b"URI=forged"),
    ("x-envoy-internal", b"true"),
];

/// An Envoy at the edge, which traces `percent` of the requests and tells the service all it knows.
fn at_the_edge(setup: &mut Setup, percent: &str) -> anyhow::Result<()> {
    let edge = include_str!("same_headers/edge.yaml").replace("PERCENT", percent);
    setup.ingress.insert_before("http_filters:", &edge)?;
    setup.ingress.insert_before("- name: latchkey", &crate::operators::traces::parts()?.1)?;
    setup.ingress.replace("scripted, timeout: 0s", "scripted, timeout: 50s")?;
    setup.inner.insert_before("- name: payments", "- name: no_collector")?;
    let (_, printed) =
        ENVOY.split_once("\n        http_filters:").context("no filters in a cluster")?;
    let (filters, _) = printed.split_once("\n    #").context("no end of the filters")?;
    let options = "{ enable_trailers: true } }";
    setup.inner.replace(options, &format!("{options}\n        http_filters:{filters}"))
}

/// The headers in the manual's table.
fn listed(mode: Mode) -> BTreeSet<&'static str> {
    let before = |row: &'static str| {
        let detached = row.split_once("| detached |").filter(|_| mode != Mode::Attached);
        row.split_once("| all |").or(detached)
    };
    PAGE.lines()
        .filter_map(before)
        .flat_map(|(names, _)| names.split('`').skip(1).step_by(2))
        .collect()
}

/// The lines of a header, without the ids that Envoy draws for each request.
fn lines(request: &Message, name: &str) -> Vec<String> {
    let part = |it: &str| {
        if it.len() > 2 && it != TRACE_ID { "x".repeat(it.len()) } else { it.to_owned() }
    };
    let line = |it: &str| match name {
        "x-request-id" | "traceparent" => it.split('-').map(part).collect(),
        _ => it.to_owned(),
    };
    request.lines(name).map(line).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_headers_in_the_manual_differ() {
    let clients = [Identity::new("acme", Proof::Uris(&["spiffe://example/acme"]))];
    for (variants, percent, flags) in
        [(&EVERY_MODE[..], "100", "01"), (&EVERY_MODE[1..2], "0", "00")]
    {
        let change = |setup: &mut Setup| {
            at_the_edge(setup, percent)?;
            stand_before(setup, &clients)
        };
        play_scripted(variants, change, async |_, upstream, mode| {
            let request =
                SENT.iter().fold(Request::post("/"), |it, (name, value)| it.header(name, value));
            let traced = request
                .clone()
                .header("traceparent", format!("00-{TRACE_ID}-b7ad6b7169203331-{flags}"));
            let traced = traced.header("tracestate", "a=1").bytes("an order");
            let chunked = request.chunks(vec!["an ".into(), "order".into()], Duration::ZERO);
            let mut different = BTreeSet::new();
            for (name, request) in [("traced", traced), ("chunked", chunked)] {
                upstream.respond_with(name, &[response(201, &[], "made")]);
                for book in ["unguarded", "payments"] {
                    let request = request.clone().path(&path(book, name)).key(name);
                    check_status(&request.send(clients[0].proxy).await?, 201)?;
                }
                let both = upstream.received(name, 2)?;
                println!("{both:?}");
                let names = both.iter().flat_map(|it| &it.headers).map(|(name, _)| name.clone());
                different.extend(names.filter(|it| lines(&both[0], it) != lines(&both[1], it)));
                for name in ["traceparent", "x-envoy-external-address", "x-forwarded-client-cert"] {
                    ensure!(both[1].header(name).is_some(), "{name} is missing");
                }
                let state = both[1].header("tracestate");
                ensure!(name != "traced" || state == Some("a=1"), "tracestate is {state:?}");
                ensure!(both[1].header("x-envoy-internal").is_none(), "the client looks internal");
            }
            let mut listed = listed(mode);
            // Only rules with `key.upstream: client` send it.
            listed.remove("idempotency-operation");
            ensure!(
                different.iter().map(String::as_str).eq(listed.clone()),
                "{different:?} differ. The manual has {listed:?}"
            );
            Ok(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_header_in_latin_1_passes_and_counts_by_its_bytes() {
    let change = |setup: &mut Setup| {
        setup.rule("payments")["fingerprint"] = json!({ "headers": ["x-note"] });
        Ok(())
    };
    play_scripted(&EVERY_MODE, change, async |act, upstream, _| {
        let name = "latin-1";
        upstream.respond_with(name, &[response(201, &[], "made")]);
        let request =
            Request::post(&path("payments", name)).key(name).header("x-request-id", b"\xE9");
        let with = |note: &[u8]| request.clone().header("x-note", note);
        let first = act.send(&with(b"caf\xE9")).await?;
        check_status(&first, 201)?;
        let again = act.known(&with(b"caf\xE9")).await?;
        ensure!(again.is_replayed() && again.body == first.body, "{again}");
        for other in [b"caf\xE8", "café".as_bytes()] {
            check_problem(&act.send(&with(other)).await?, 422, "idempotency-key-reused")?;
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}
