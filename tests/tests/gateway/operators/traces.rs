//! What a collector gets from an Envoy that traces as `deploy/trace.yaml` says.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{EVERY_MODE, Mode, check_status, play_scripted};
use latchkey_tests::scripted::{Scripted, path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::tools::{envoy_is_before, skip};
use latchkey_tests::wait::until;
use prost::Message;

const TRACE: &str = include_str!("../../../../deploy/trace.yaml");
const CLIENTS_SPAN: &str = "b7ad6b7169203331";

// The fields that we read of <https://github.com/open-telemetry/opentelemetry-proto/blob/main/opentelemetry/proto/trace/v1/trace.proto>.

/// Both the request, whose resources are field 1, and resources and scopes, whose items are field 2.
#[derive(Message)]
struct Lists {
    #[prost(bytes = "vec", repeated, tag = 1)]
    first: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = 2)]
    second: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Span {
    #[prost(bytes = "vec", tag = 1)]
    trace: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    id: Vec<u8>,
    #[prost(fixed64, tag = 7)]
    start_ns: u64,
    #[prost(fixed64, tag = 8)]
    end_ns: u64,
    #[prost(message, repeated, tag = 9)]
    attributes: Vec<Attribute>,
}

#[derive(Message)]
struct Attribute {
    #[prost(string, tag = 1)]
    key: String,
    #[prost(message, required, tag = 2)]
    value: Text,
}

#[derive(Message)]
struct Text {
    #[prost(string, tag = 1)]
    text: String,
}

impl Span {
    /// Our tags, without `latchkey.`.
    fn tags(&self) -> BTreeMap<&str, &str> {
        let tags = self.attributes.iter().filter(|it| !it.value.text.is_empty());
        tags.filter_map(|it| Some((it.key.strip_prefix("latchkey.")?, &*it.value.text))).collect()
    }
}

/// The settings for tracing, and the filter. Older Envoys get what the file's comments say.
pub(crate) fn parts() -> anyhow::Result<(&'static str, String)> {
    let (mut tracing, filter) = TRACE.split_once("http_filters:\n").context("no filters")?;
    if envoy_is_before(37)? {
        tracing = tracing.split_once("  custom_tags:").context("no tags")?.0;
    }
    let older = filter.replace("%SPAN_ID%", "0000000000000001");
    let older = older.replace("OVERWRITE_IF_EXISTS_OR_ADD", "ADD_IF_ABSENT");
    Ok((tracing, if envoy_is_before(38)? { older } else { filter.to_owned() }))
}

fn traced(setup: &mut Setup) -> anyhow::Result<()> {
    let (tracing, filter) = parts()?;
    setup.ingress.insert_before(
        "http_filters:",
        &tracing.replace("cluster: collector", "cluster: scripted"),
    )?;
    setup.ingress.insert_before("- name: latchkey", &filter)
}

/// The span in `trace`, once the collector has it.
async fn span(collector: &Scripted, trace: &str) -> anyhow::Result<Span> {
    until("the collector has the span", async || {
        let mut items: Vec<_> =
            collector.all_received("traces").into_iter().map(|it| it.body).collect();
        for is_request in [true, false, false] {
            let lists =
                items.iter().map(|it| Lists::decode(&it[..])).collect::<Result<Vec<_>, _>>()?;
            items = lists
                .into_iter()
                .flat_map(|it| if is_request { it.first } else { it.second })
                .collect();
        }
        let spans = items.iter().map(|it| Span::decode(&it[..])).collect::<Result<Vec<_>, _>>()?;
        Ok(spans.into_iter().find(|it| hex::encode(&it.trace) == trace))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trace_has_the_times_of_state_and_service_and_marks_replays() {
    play_scripted(&EVERY_MODE, traced, async |act, upstream, mode| {
        upstream.respond_with("traces", &[response(200, &[], "")]);
        upstream.respond_with("paid", &[response(201, &[], "made")]);
        let [first, retry] = ["1", "2"].map(|it| it.repeat(32));
        for trace in [&first, &retry] {
            let request = Request::post(&path("payments", "paid")).key("paid").bytes("an order");
            let request = request.header("traceparent", format!("00-{trace}-{CLIENTS_SPAN}-01"));
            check_status(&act.send(&request).await?, 201)?;
        }

        let executed = span(upstream, &first).await?;
        let gateways_span = hex::encode(&executed.id);
        // In attached mode, Envoy's router writes the header.
        let is_child = mode == Mode::Attached || !envoy_is_before(38)?;
        let parent = if is_child { &gateways_span } else { CLIENTS_SPAN };
        let parent = format!("00-{first}-{parent}-01");
        let received = upstream.received("paid", 1)?;
        ensure!(received[0].header("traceparent") == Some(&parent), "{received:?}, not {parent}");
        if envoy_is_before(37)? {
            skip("the tags of spans", "they need Envoy 1.37");
            return Ok(());
        }
        let tags = executed.tags();
        ensure!(
            [tags["rule"], tags["outcome"], tags["attempt"]] == ["payments", "executed", "1"],
            "{tags:?}"
        );
        let times = ["claim_us", "upstream_us", "store_us"].map(|it| tags[it].parse::<u64>());
        let times = times.into_iter().collect::<Result<Vec<_>, _>>()?;
        ensure!(!times.contains(&0), "{tags:?}");
        let span_us = (executed.end_ns - executed.start_ns) / 1_000;
        ensure!(times[1] <= span_us, "{tags:?} in {span_us} µs");

        let replayed = span(upstream, &retry).await?;
        let tags = replayed.tags();
        ensure!(tags["outcome"] == "replayed", "{tags:?}");
        ensure!(tags.keys().eq(&["claim_us", "identity", "outcome", "rule"]), "{tags:?}");
        ensure!(tags["identity"] == executed.tags()["identity"], "{tags:?} is another key");
        let namespace = act.stage.first_gateway().setup().filter["namespace"].as_str();
        let (namespace, client) =
            (namespace.context("no namespace")?.to_owned(), "acme".to_owned());
        let subject = Subject { namespace, client, key: "paid".to_owned(), ..Subject::default() };
        ensure!(tags["identity"] == Identity::of(&subject).to_hex(), "{tags:?}");
        Ok(())
    })
    .await;
}
