//! Which parts of a first response its replays keep, and which are new.

use anyhow::{Context as _, ensure};
use hyper::Method;
use latchkey_tests::client::{Request, Response, raw};
use latchkey_tests::scenario::{
    EVERY_MODE, Mode, check_problem, check_replay, check_status, pay, play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use latchkey_tests::wait::until;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_response_with_the_most_headers_that_envoy_accepts_is_replayed() {
    play_scripted(
        &EVERY_MODE,
        |_| Ok(()),
        async |act, upstream, _| {
            // `content-length` is one more of them. In all they may have 80 KiB.
            for (count, bytes) in [(98, 1), (99, 1), (1, 81_800)] {
                let name = &format!("wide-{count}");
                let value = "v".repeat(bytes);
                let lines: Vec<_> =
                    (0..count).map(|it| format!("x-number-{it}: {value}")).collect();
                let lines: Vec<_> = lines.iter().map(String::as_str).collect();
                upstream.respond_with(
                    name,
                    &[response(201, &lines, "paid"), response(201, &[], "paid twice")],
                );
                let request = format!(
                    "POST {} HTTP/1.1\r\nhost: a\r\nx-api-key: acme-demo-key\r\n\
                 idempotency-key: {name}\r\ncontent-length: 0\r\n\r\n",
                    path("orders", name)
                );
                for replayed in [None, Some("true")] {
                    let (_, response) = raw::converse(act.gateway(), request.as_bytes()).await?;
                    let actual = (response.status(), response.header("idempotent-replayed"));
                    ensure!(actual == (Some(201), replayed), "{name}: {actual:?}");
                    let kept =
                        response.headers.iter().filter(|(name, _)| name.starts_with("x-number-"));
                    ensure!(
                        kept.count() == count && response.body == b"paid",
                        "{name}: {response:?}"
                    );
                }
                upstream.received(name, 1)?;
            }
            Ok(())
        },
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_response_sent_at_once_is_still_stored() {
    let at_once = |setup: &mut Setup| {
        setup.rule("payments")["store"] = json!({ "answer": "at_once" });
        Ok(())
    };
    play_scripted(&EVERY_MODE, at_once, async |act, _, _| {
        let name = "at-once";
        let request = pay("/payments/on-approval", name);
        let first = act.send_for_later(&request);
        act.begun(name, 1).await?;
        act.stage.server.kill();
        act.stage.approve(name).await?;
        let first = act.get(first).await?;
        check_status(&first, 201)?;
        ensure!(first.header("idempotency-status").is_none(), "{:?}", first.headers);
        act.stage.server.start_again().await?;
        check_replay(&first, &act.known(&request).await?)?;
        act.executed(name, 1).await.map(drop)
    })
    .await;
}

/// Headers that describe the result. Repeated names stay on separate lines.
const KEPT: [&str; 24] = [
    "date: Wed, 21 Oct 2015 07:28:00 GMT",
    "retry-after: 7",
    "idempotency-key: of-the-upstream",
    "content-type: text/plain; charset=iso-8859-1",
    "content-language: de",
    "content-location: /payments/7",
    "location: /payments/7",
    "etag: W/\"7-1\"",
    "last-modified: Wed, 21 Oct 2015 07:28:00 GMT",
    "link: </payments/7>; rel=\"self\"",
    "link: </payments/8>; rel=\"next\"",
    "vary: accept-language, origin",
    "cache-control: private, max-age=60",
    "expires: Wed, 21 Oct 2015 07:28:00 GMT",
    "pragma: no-cache",
    "content-digest: sha-256=:d435Qo+nKZ+gLcUHn7GQtQ72hiBVAgqoLsZnZPiTGPk=:",
    "deprecation: @1688169599",
    "x-payment-id: 7",
    "x-unknown: first, in one line",
    "x-unknown: second",
    "x-empty:",
    "refresh: 5",
    "allow: GET, POST",
    "accept-ranges: none",
];

/// Headers of one moment, one client or one trace: only the first client gets them.
const TOLD_ONCE: [&str; 25] = [
    "set-cookie: basket=paid; Path=/",
    "set-cookie: survey=later; Path=/",
    "www-authenticate: Negotiate 0123",
    "proxy-authenticate: Basic",
    "authentication-info: nextnonce=\"0123\"",
    "trailer: x-sum",
    "alt-svc: h3=\":443\"",
    "server-timing: db;dur=53",
    "traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    "tracestate: congo=t61rcWkgMzE",
    "traceresponse: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    "baggage: user=7",
    "b3: 0",
    "x-b3-traceid: 0af7651916cd43dd",
    "x-cloud-trace-context: 0af7651916cd43dd/1",
    "x-amzn-trace-id: Root=1-67891233-abcdef012345678912345678",
    "x-request-id: of-the-upstream",
    "ratelimit: \"default\";r=3;t=4",
    "ratelimit-policy: \"default\";q=20;w=10",
    "x-ratelimit-remaining: 3",
    "x-ratelimit-reset: 4",
    "access-control-allow-origin: https://first.example",
    "access-control-allow-credentials: true",
    "access-control-expose-headers: x-payment-id",
    "via: 1.1 upstream",
];

/// Hop-by-hop headers.
const OF_THE_CONNECTION: [&str; 3] =
    ["connection: keep-alive, X-Hop", "keep-alive: timeout=5", "proxy-connection: keep-alive"];

/// Headers that `Connection` names. Envoy removes `Connection` but keeps these, so the filter
/// keeps them out of replays only if it calls the upstream directly.
const NAMED_BY_THE_CONNECTION: [&str; 1] = ["x-hop: 1"];

/// Headers that only the gateway may set.
const SAID_BY_THE_GATEWAY: [&str; 6] = [
    "idempotent-replayed: of-the-upstream",
    "idempotency-status: of-the-upstream",
    "idempotency-attempt: of-the-upstream",
    "idempotency-fence: of-the-upstream",
    "x-latchkey-details: of-the-upstream",
    "x-latchkey-attempts: of-the-upstream",
];

/// By default, Envoy replaces `Server` in every response.
const SAID_ANEW: [&str; 1] = ["server: of-the-upstream"];

#[expect(clippy::unnecessary_wraps, reason = "a change may fail")]
fn unchanged(_: &mut Setup) -> anyhow::Result<()> {
    Ok(())
}

fn pair(line: &str) -> (&str, &str) {
    let (name, value) = line.split_once(':').unwrap();
    (name, value.trim())
}

/// The values of all lines of `name`.
fn values<'a>(response: &'a Response, name: &str) -> Vec<&'a str> {
    response.headers.get_all(name).iter().map(|value| value.to_str().unwrap()).collect()
}

/// Checks that all lines are present and in order.
fn check_there(response: &Response, lines: &[&str]) -> anyhow::Result<()> {
    for (name, _) in lines.iter().map(|line| pair(line)) {
        let all = lines.iter().map(|line| pair(line));
        let wanted: Vec<_> = all.filter(|(it, _)| *it == name).map(|(_, value)| value).collect();
        ensure!(
            values(response, name) == wanted,
            "{name}: {:?} and not {wanted:?}",
            values(response, name)
        );
    }
    Ok(())
}

/// None of the lines is there; others of the same name may be.
fn check_gone(response: &Response, lines: &[&str]) -> anyhow::Result<()> {
    for (name, value) in lines.iter().map(|line| pair(line)) {
        ensure!(!values(response, name).contains(&value), "{name}: {value} was replayed");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_keeps_headers_about_the_result_and_drops_those_about_the_moment() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, mode| {
        let name = "fields";
        let lines = [
            &KEPT[..],
            &TOLD_ONCE,
            &OF_THE_CONNECTION,
            &NAMED_BY_THE_CONNECTION,
            &SAID_BY_THE_GATEWAY,
            &SAID_ANEW,
        ];
        upstream.respond_with(name, &[response(201, &lines.concat(), "caf\u{e9}")]);
        let request = Request::post(&path("payments", name)).key(name);
        let first = act.send(&request).await?;
        check_status(&first, 201)?;
        check_there(&first, &KEPT)?;
        check_there(&first, &TOLD_ONCE)?;
        ensure!(values(&first, "idempotent-replayed").is_empty(), "{:?}", first.headers);
        ensure!(first.header("idempotency-status").is_none(), "it was stored");
        check_gone(&first, &OF_THE_CONNECTION)?;
        check_gone(&first, &SAID_BY_THE_GATEWAY)?;
        check_gone(&first, &SAID_ANEW)?;
        check_there(&first, &NAMED_BY_THE_CONNECTION)?;
        for _ in 0..2 {
            let again = act.send(&request).await?;
            check_status(&again, 201)?;
            check_there(&again, &KEPT)?;
            for gone in [&TOLD_ONCE[..], &OF_THE_CONNECTION, &SAID_BY_THE_GATEWAY, &SAID_ANEW] {
                check_gone(&again, gone)?;
            }
            if mode == Mode::Direct {
                check_gone(&again, &NAMED_BY_THE_CONNECTION)?;
            }
            ensure!(values(&again, "idempotent-replayed") == ["true"], "{:?}", again.headers);
            ensure!(again.body == first.body, "{:?} became {:?}", first.body, again.body);
            let length = first.body.len().to_string();
            ensure!(values(&again, "content-length") == [length], "{:?}", again.headers);
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_gets_older_whatever_the_services_clock_says() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        let lines = ["date: Fri, 01 Jan 2100 00:00:00 GMT", "age: 500"];
        upstream.respond_with("aging", &[response(202, &lines, "later")]);
        let request = Request::post(&path("payments", "aging")).key("aging");
        check_there(&act.send(&request).await?, &lines)?;
        let again = until("the replay is older", async || {
            let again = act.send(&request).await?;
            let age: u64 = again.header("age").context("no age")?.parse()?;
            ensure!((500..1000).contains(&age), "{:?}", again.headers);
            Ok((age > 500).then_some(again))
        })
        .await?;
        let is_ours = |name: &hyper::header::HeaderName| name.as_str().starts_with("x-latchkey-");
        ensure!(!again.headers.keys().any(is_ours), "{:?}", again.headers);
        check_there(&again, &lines[..1])
    })
    .await;
}

/// What the upstream writes, and the body that it means.
const FRAMINGS: [(&str, &str, &str); 8] = [
    (
        "chunks",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\n",
        "abcde",
    ),
    (
        "trailers",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\ntrailer: x-sum\r\n\r\n\
         3\r\nabc\r\n0\r\nx-sum: 1\r\n\r\n",
        "abc",
    ),
    (
        "trailers-alone",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\nx-sum: 1\r\n\r\n",
        "",
    ),
    ("no-chunks", "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n", ""),
    ("until-it-closes", "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nall of it", "all of it"),
    ("http-1.0", "HTTP/1.0 200 OK\r\n\r\nof long ago", "of long ago"),
    (
        "continue",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nfinal",
        "final",
    ),
    (
        "early-hints",
        "HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n\
         HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nfinal",
        "final",
    ),
];

/// Lets trailers pass all the way to the filter, and to the client.
fn with_trailers(setup: &mut Setup) -> anyhow::Result<()> {
    let trailers = "http_protocol_options: { enable_trailers: true }";
    setup.ingress.insert_before("http_filters:", trailers)?;
    setup.inner.insert_before("http_filters:", trailers)?;
    let cluster = include_str!("replays/trailers.yaml");
    setup.inner.insert_before("# The filter's executions_max", cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_response_is_replayed_complete_with_any_framing() {
    play_scripted(&EVERY_MODE, with_trailers, async |act, upstream, _| {
        for (name, text, body) in FRAMINGS {
            upstream.respond_with(name, &[text]);
            let request = Request::post(&path("payments", name)).key(name);
            for replayed in [false, true, true] {
                let response = act.send(&request).await.context(name)?;
                check_status(&response, 200).context(name)?;
                ensure!(response.is_replayed() == replayed, "{name}: {:?}", response.headers);
                ensure!(response.body == body, "{name}: {body:?} became {:?}", response.body);
                ensure!(response.header("link").is_none(), "{name}: an early hint became final");
                ensure!(response.header("x-sum").is_none(), "{name}: a trailer became a header");
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_without_a_body_keep_their_original_content_length() {
    let with_head = |setup: &mut Setup| {
        setup.rule("payments")["match"]["methods"] = json!(["HEAD"]);
        Ok(())
    };
    play_scripted(&EVERY_MODE, with_head, async |act, upstream, _| {
        let name = "head";
        upstream
            .respond_with(name, &["HTTP/1.1 200 OK\r\ncontent-length: 7\r\netag: \"7\"\r\n\r\n"]);
        let request = Request::new(Method::HEAD, &path("payments", name)).key(name);
        for replayed in [false, true] {
            let response = act.send(&request).await?;
            check_status(&response, 200)?;
            ensure!(response.is_replayed() == replayed, "{:?}", response.headers);
            ensure!(response.header("etag") == Some("\"7\""), "{:?}", response.headers);
            let length = response.header("content-length");
            ensure!(matches!(length, Some("7") | None), "{:?}", response.headers);
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encoded_body_is_replayed_with_its_encoding() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        let name = "coded";
        let body = [0x1F, 0x8B, 8, 0, 0xFF, 0xFE, b'\r', b'\n', 0];
        let head = response(200, &["content-encoding: gzip"], &"b".repeat(body.len()));
        let head = head.trim_end_matches('b').as_bytes();
        upstream.respond_with(name, &[[head, &body].concat()]);
        let request = Request::post(&path("payments", name)).key(name);
        for replayed in [false, true] {
            let response = act.send(&request).await?;
            check_status(&response, 200)?;
            ensure!(response.is_replayed() == replayed, "{:?}", response.headers);
            ensure!(response.header("content-encoding") == Some("gzip"), "{:?}", response.headers);
            ensure!(response.body.as_ref() == body, "{:?}", response.body);
        }
        upstream.received(name, 1).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_stream_that_has_ended_is_replayed() {
    play_scripted(&EVERY_MODE, unchanged, async |act, upstream, _| {
        for (number, kind) in
            ["text/event-stream", "Text/Event-Stream ;charset=utf-8"].into_iter().enumerate()
        {
            let name = &format!("events-{number}");
            let events = "data: begun\n\ndata: done\n\n";
            let (first, second) = events.split_at(13);
            let (one, two) = (first.len(), second.len());
            let text = format!(
                "HTTP/1.1 202 Accepted\r\ncontent-type: {kind}\r\nlocation: /payments/7\r\n\
                 transfer-encoding: chunked\r\n\r\n\
                 {one:x}\r\n{first}\r\n{two:x}\r\n{second}\r\n0\r\n\r\n"
            );
            upstream.respond_with(name, &[text]);
            let request = Request::post(&path("payments", name)).key(name);
            let response = act.send(&request).await?;
            check_status(&response, 202)?;
            ensure!(response.body == events, "the first client got {:?}", response.body);
            ensure!(response.header("idempotent-replayed").is_none(), "{:?}", response.headers);
            for _ in 0..2 {
                let again = act.known(&request).await?;
                ensure!(
                    again.status == 202 && again.is_replayed() && again.body == events,
                    "{again}"
                );
                ensure!(again.header("location") == Some("/payments/7"), "{:?}", again.headers);
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rule_decides_whether_cookies_and_no_store_responses_are_stored() {
    let other_orders = |setup: &mut Setup| {
        setup.rule("orders")["store"] = json!({ "set_cookie": true, "no_store": "tombstone" });
        Ok(())
    };
    play_scripted(&EVERY_MODE, other_orders, async |act, upstream, _| {
        let cookies = ["set-cookie: a=1; Path=/", "set-cookie: b=2, or 3"];
        for (book, kept) in [("payments", &cookies[..0]), ("orders", &cookies[..])] {
            let name = &format!("cookies-{book}");
            upstream.respond_with(name, &[response(201, &cookies, "")]);
            let request = Request::post(&path(book, name)).key(name);
            check_there(&act.send(&request).await?, &cookies)?;
            let again = act.send(&request).await?;
            ensure!(again.is_replayed(), "{:?}", again.headers);
            check_there(&again, kept)?;
            ensure!(values(&again, "set-cookie").len() == kept.len(), "{:?}", again.headers);
        }
        for (book, kept) in [("payments", true), ("orders", false)] {
            let name = &format!("secret-{book}");
            let secret = ["cache-control: private, No-Store", "location: /payments/7"];
            upstream.respond_with(name, &[response(201, &secret, "a token")]);
            let request = Request::post(&path(book, name)).key(name);
            let first = act.send(&request).await?;
            ensure!(first.body == "a token", "the first client got {:?}", first.body);
            let again = act.known(&request).await?;
            ensure!(again.header("location") == Some("/payments/7"), "{:?}", again.headers);
            if kept {
                check_status(&again, 201)?;
                ensure!(again.body == "a token", "{:?}", again.body);
            } else {
                check_problem(&again, 409, "idempotency-replay-unavailable")?;
            }
            upstream.received(name, 1)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_response_keeps_the_date_and_the_server_that_envoy_would_pass() {
    let passes_server = |setup: &mut Setup| {
        let setting = "server_header_transformation: PASS_THROUGH";
        setup.ingress.insert_before("http_filters:", setting)?;
        // The internal listener may have the setting already.
        if setup.inner.replace(setting, setting).is_err() {
            setup.inner.insert_before("http_filters:", setting)?;
        }
        Ok(())
    };
    play_scripted(&EVERY_MODE, passes_server, async |act, upstream, _| {
        upstream.respond_with("signed", &[response(201, &SAID_ANEW, "made")]);
        for book in ["unguarded", "payments"] {
            let first = act.send(&Request::post(&path(book, "signed")).key("signed")).await?;
            check_there(&first, &SAID_ANEW)?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attached_replay_has_the_headers_of_its_route_as_often_as_the_first_response() {
    let adds_headers = |setup: &mut Setup| {
        let added = include_str!("replays/added_headers.yaml");
        setup.ingress.insert_before("route: { cluster: scripted", added)
    };
    let attached: Vec<_> = EVERY_MODE.into_iter().filter(|it| it.0 == Mode::Attached).collect();
    play_scripted(&attached, adds_headers, async |act, upstream, _| {
        let own = ["link: <a>", "x-overwritten: service", "x-default: service"];
        upstream.respond_with("added", &[response(201, &own, "made")]);
        let request = Request::post(&path("payments", "added")).key("added");
        let expected = [
            "x-frame-options: DENY",
            "cache-control: no-store",
            "set-cookie: route=1",
            "link: <a>",
            "link: <b>",
            "x-overwritten: route",
            "x-default: service",
        ];
        let first = act.send(&request).await?;
        check_there(&first, &expected)?;
        let again = act.known(&request).await?;
        ensure!(again.is_replayed(), "{again}");
        check_there(&again, &expected)?;
        ensure!(values(&again, "x-started") == values(&first, "x-started"), "{:?}", again.headers);
        upstream.received("added", 1).map(drop)
    })
    .await;
}
