use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use fastrand::Rng;
use serde_json::{Value, json};

use super::{SESSION, entry, har, recording, with};
use crate::har::{Exchange, Recording};
use crate::parts::Parts;

fn all(mut recording: Recording) -> Vec<Exchange> {
    let mut exchanges = Vec::new();
    recording.each(|exchange| exchanges.push(exchange)).unwrap();
    exchanges
}

#[test]
fn each_exporters_file_gives_the_requests_that_were_sent() {
    for exporter in
        ["chromium", "chromium-remote", "chromium-sanitized", "firefox", "playwright", "mitmproxy"]
    {
        println!("{exporter}");
        let file =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/exporters/{exporter}.har"));
        let mut posts = all(Recording::open(&file).unwrap());
        posts.retain(|exchange| exchange.method == "POST");
        let statuses: Vec<_> =
            posts.iter().map(|post| (post.target.as_str(), post.status.unwrap_or(0))).collect();
        assert_eq!(
            statuses,
            [
                ("/early", 200),
                ("/form", 302),
                ("/multipart", 200),
                ("/json", 200),
                ("/aborted", 0),
                ("/reset", 0)
            ]
        );

        let requests: Vec<_> = posts.iter().map(Parts::of_request).collect();
        let session = (exporter != "chromium-sanitized").then_some("s3ss10n");
        assert!(requests.iter().all(|request| request.get("cookie:sessionid") == session));
        assert_eq!(
            [requests[1].get("body:note"), requests[1].get("body:item.id")],
            [Some("a+b & 100% é€"), Some("7")]
        );
        assert_eq!(requests[2].get("body:note"), (exporter != "playwright").then_some("é€"));
        let has_file =
            posts[2].request.bytes().windows(7).any(|bytes| bytes == b"\0\xff\xfe\x80\r\nA");
        assert_ne!(has_file, posts[2].request.is_cut);
        assert_eq!(Parts::of_response(&posts[3]).get("body:note"), Some("é€"));
        assert_eq!(posts[3].response.header("content-encoding"), None);
        assert!(posts[0].response.body.as_ref().is_none_or(|body| body == br#"{"status":"paid"}"#));
    }
}

/// Writes the same entry in another way.
fn vary(random: &mut Rng, entry: &mut Value, fields: &[(String, String)]) {
    let pairs = |pairs: &[(String, String)]| {
        pairs.iter().map(|(name, value)| json!({"name": name, "value": value})).collect()
    };
    match random.u8(..7) {
        0 => {
            (entry["request"]["postData"]["text"], entry["request"]["postData"]["params"]) =
                (Value::Null, pairs(fields))
        }
        1 if entry["response"]["content"]["encoding"].is_null() => {
            let content = &mut entry["response"]["content"];
            (content["text"], content["encoding"]) =
                (json!(STANDARD.encode(content["text"].as_str().unwrap())), json!("base64"));
        }
        2 => {
            let (name, value) = SESSION.split_once('=').unwrap();
            (entry["request"]["headers"], entry["request"]["cookies"]) =
                (json!([]), pairs(&[(name.into(), value.into())]));
        }
        3 => {
            *entry = with(
                with(entry.take(), "request", ":authority", "127.0.0.1"),
                "response",
                ":status",
                "201",
            )
        }
        4 => {
            *entry = with(
                with(entry.take(), "request", "HOST", "127.0.0.1"),
                "response",
                "Content-Encoding",
                "br",
            )
        }
        5 => {
            (entry["response"]["status"], entry["time"], entry["timings"]) =
                (json!("201"), json!(80.4), json!({"receive": -1}))
        }
        _ => {
            (entry["response"]["cookies"], entry["_initiator"]) =
                (Value::Null, json!({"stack": [{}]}))
        }
    }
}

#[test]
fn no_way_of_saving_changes_what_is_read() {
    for seed in 0..300 {
        let mut random = Rng::with_seed(seed);
        let mut text = || {
            (0..random.usize(1..9))
                .map(|_| {
                    random
                        .choice(['a', '7', ' ', '+', '&', '%', '"', '\\', '\n', 'é', '💳'])
                        .unwrap()
                })
                .collect::<String>()
        };
        let fields = [(text(), text()), (text(), text())];
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(&fields).finish();
        let mut entries = [0, 1, 2].map(|order| {
            entry(
                &format!("POST /pay?order={order}"),
                &form,
                201,
                &json!({"note": text()}).to_string(),
            )
        });
        let expected = all(recording(&entries));
        assert_eq!(expected[2].request.bytes(), form.as_bytes());

        for entry in &mut entries {
            (0..4).for_each(|_| vary(&mut random, entry, &fields));
        }
        entries[1]["startedDateTime"] = json!("2026-03-02T10:00:01.000000+01:00");
        let mut har = har(&entries);
        random.shuffle(har["log"]["entries"].as_array_mut().unwrap());
        let text = format!("{har:#}").replace('\n', "\r\n");
        let bytes = match random.u8(..3) {
            0 => text.into_bytes(),
            1 => format!("\u{feff}{text}").into_bytes(),
            _ => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        };
        let read = all(Recording::from_bytes(bytes).unwrap()).into_iter().zip(1..);
        assert_eq!(
            read.map(|(exchange, number)| Exchange { number, ..exchange }).collect::<Vec<_>>(),
            expected,
            "seed {seed}"
        );
    }
}

#[test]
fn a_request_counts_once_and_only_if_it_has_left_the_browser() {
    let pay = || entry("POST /pay", "card=1", 200, "{}");
    let (mut cached, mut inline, mut to_worker) = (entry("GET /", "", 200, ""), pay(), pay());
    cached["_fromCache"] = json!("disk");
    inline["request"]["url"] = json!("blob:http://127.0.0.1/1");
    to_worker["response"]["_fetchedViaServiceWorker"] = json!(true);
    let upgraded = with(pay(), "response", "Non-Authoritative-Reason", "HSTS");
    let read = all(recording(&[cached, inline, upgraded, to_worker.clone(), pay(), to_worker]));
    assert_eq!(read.iter().map(|exchange| exchange.number).collect::<Vec<_>>(), [5, 6]);
}

#[test]
fn an_entry_from_1970_keeps_its_place() {
    let mut redirect = entry("POST /pay", "", 302, "");
    redirect["startedDateTime"] = json!("1970-01-01T00:00:12.000Z");
    assert_eq!(all(recording(&[entry("GET /", "", 200, ""), redirect]))[1].number, 2);
}

#[test]
fn an_invalid_file_gets_advice_that_quotes_nothing() {
    for (file, advice) in [
        ("", "ends too early"),
        (r#"{"log": {"entries": [{"#, "ends too early"),
        (r#"{"log": "s3cret"}"#, "no HAR file"),
        ("PK\x03\x04", "compressed"),
        (r#"{"log": {"entries": [{"request": "s3cret"}]}}"#, "entry 1"),
    ] {
        let error = Recording::from_bytes(file.into())
            .and_then(|mut recording| recording.each(drop))
            .unwrap_err()
            .to_string();
        assert!(error.contains(advice) && !error.contains("s3cret"), "{error}");
    }
}
