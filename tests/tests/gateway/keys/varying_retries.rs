//! Retries that differ from their first attempt in what the rule does not compare.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Request;
use latchkey_tests::scenario::{
    EVERY_MODE, any_mode, check_number, check_problem, check_status, number_responses,
    play_scripted,
};
use latchkey_tests::scripted::{path, response};
use latchkey_tests::stage::Setup;
use serde_json::{Value, json};

use super::rotation::push;
use crate::rules::profiles::orders;

const NAME: &str = "varying";
const FORM: &str = "application/x-www-form-urlencoded";

fn post(content_type: &str, body: impl AsRef<[u8]>) -> Request {
    let request = Request::post(&path("orders", NAME)).header("content-type", content_type);
    request.bytes(body.as_ref().to_vec())
}

/// Each case is a request, its retry, and a different request.
async fn compare(fingerprint: Value, cases: &[[Request; 3]]) {
    let rule = orders(json!({ "fingerprint": fingerprint }));
    play_scripted(any_mode(), rule, async |act, upstream, _| {
        number_responses(upstream, NAME);
        for (number, case) in (1..).zip(cases) {
            let [first, retry, other] = case.clone().map(|it| it.key(&format!("case-{number}")));
            check_number(act, &first, number, false).await?;
            check_number(act, &retry, number, true).await?;
            check_problem(&act.send(&other).await?, 422, "idempotency-key-reused")?;
        }
        upstream.received(NAME, cases.len()).map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_at_another_host_of_the_service_is_replayed() {
    let case = [("127.0.0.1:80", "a=1"), ("127.0.0.2", "a=1"), ("127.0.0.2", "a=2")];
    let case = case.map(|(host, body)| post(FORM, body).header("host", host));
    compare(json!({ "host": "ignore" }), &[case]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn excluded_members_of_json_can_differ() {
    let call = |id, order| json!({ "jsonrpc": "2.0", "id": id, "method": "pay", "params": { "id": order } });
    let event = |at, amount| json!({ "sentAt": at, "batch": [{ "at": at, "amount": amount }] });
    let cases = [
        [call(1, 7), call(2, 7), call(1, 8)],
        [json!([call(1, 7)]), json!([call(2, 7)]), json!([call(1, 7), call(2, 7)])],
        [event(1, 1200), event(2, 1200), event(1, 1300)],
    ];
    let cases = cases.map(|case| case.map(|it| post("application/json", it.to_string())));
    compare(json!({ "body": "json", "body_exclude": ["sentAt", "id", "batch.at"] }), &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_stamp_and_file_name_of_gzip_can_differ() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let gzip = |name: &str, seconds: u64, body: &str, option: &str| {
        let file = folder.path().join(name);
        std::fs::write(&file, body)?;
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
        std::fs::File::open(&file)?.set_modified(time)?;
        let output =
            std::process::Command::new("gzip").arg(option).arg(file).output().context("gzip")?;
        ensure!(output.status.success(), "{output:?}");
        Ok(post(FORM, output.stdout).header("content-encoding", "gzip"))
    };
    let (first, other) = (gzip("a", 1, "a=1", "-c")?, gzip("a", 1, "a=2", "-c")?);
    let retries = [gzip("b", 2, "a=1", "-c")?, gzip("a", 1, "a=1", "-cn")?];
    let cases = retries.map(|retry| [first.clone(), retry, other.clone()]);
    compare(json!({ "normalize": ["gzip"] }), &cases).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn forms_count_by_their_content() {
    let forms = [
        ["a=x+y&b=2&sentAt=1", "sentAt=2&b=2&a=x%20y", "a=x%2By&b=2"],
        ["meta[at]=1&a=1", "meta%5Bat%5D=2&a=1", "meta[to]=1&a=1"],
        ["sentAt=1;a=1", "sentAt=1;a=1", "sentAt=1;a=2"],
        ["a=1&b=2", "b=2&a=1", "a=1%26b=2"],
        ["a=1&a=2&b=3", "b=3&a=1&a=2", "a=2&a=1&b=3"],
        [
            "i[][a]=1&i[][b]=2&i[][a]=3",
            "i%5B%5D[a]=1&i[][b]=2&i[][a]=3",
            "i[][a]=1&i[][a]=3&i[][b]=2",
        ],
    ];
    let upload = |(outer, inner)| {
        let body = format!("--{outer}\r\n\r\n1\r\n--{inner}\r\n\r\n2\r\n--{outer}--\r\n");
        post(&format!("multipart/form-data; boundary=\"{outer}\""), body)
    };
    let mut cases = forms.map(|case| case.map(|body| post(FORM, body))).to_vec();
    cases.push([("one", "one"), ("other", "other"), ("other", "one")].map(upload));
    compare(
        json!({ "normalize": ["form", "multipart"], "body_exclude": ["sentAt", "meta.at"] }),
        &cases,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_multipart_can_have_new_boundaries() {
    let wrap = |boundary: &str, part: &str| format!("--{boundary}\r\n{part}\r\n--{boundary}--\r\n");
    let related = |(boundary, amount): (&str, u32)| {
        let content_type = format!("Multipart/Related; Boundary={boundary}; type=\"text/xml\"");
        post(&content_type, wrap(boundary, &format!("\r\n<pay>{amount}</pay>")))
    };
    let batch = |(boundary, amount): (&str, u32)| {
        let inner = format!("changes_{boundary}");
        let changes = wrap(&inner, &format!("\r\nPOST /charges/{amount} HTTP/1.1\r\n"));
        let part = format!("content-type: multipart/mixed; boundary={inner}\r\n\r\n{changes}");
        post(&format!("multipart/mixed; boundary={boundary}"), wrap(boundary, &part))
    };
    let reloaded_form = |(token, amount): (&str, u32)| {
        let head = |name: &str| format!("content-disposition: form-data; name=\"{name}\"\r\n\r\n");
        let fields = format!("{}{token}\r\n--x\r\n{}{amount}", head("_csrf"), head("amount"));
        post("multipart/form-data; boundary=x", wrap("x", &fields))
    };
    let attempts = [("one", 1), ("other", 1), ("one", 2)];
    let cases = [attempts.map(related), attempts.map(batch), attempts.map(reloaded_form)];
    compare(json!({ "normalize": ["multipart"], "body_exclude": ["_csrf"] }), &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_keys_need_their_fingerprint_in_previous() {
    let dynamic = |setup: &mut Setup| {
        setup.dynamic_listeners = true;
        Ok(())
    };
    play_scripted(&EVERY_MODE[..1], dynamic, async |act, upstream, _| {
        let set = |it: Value| move |setup: &mut Setup| setup.rule("orders")["fingerprint"] = it;
        let [old, new] = ["old", "new"].map(|key| post(FORM, "b=1&a=2&t=3").key(key));
        let relaxed = json!({ "host": "ignore", "normalize": ["form"], "body_exclude": ["t"] });
        number_responses(upstream, NAME);
        check_number(act, &old, 1, false).await?;
        push(act, "the settings", set(relaxed.clone())).await?;
        check_problem(&act.send(&old).await?, 503, "idempotency-rule-changed")?;
        check_number(act, &new, 2, false).await?;
        push(act, "both", set(json!({ "previous": [relaxed] }))).await?;
        check_number(act, &old, 1, true).await?;
        check_number(act, &new, 2, true).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_to_another_host_of_the_service_ends() {
    let rule = orders(json!({ "fingerprint": { "host": "ignore" } }));
    play_scripted(&EVERY_MODE, rule, async |act, upstream, _| {
        let location = format!("location: http://127.0.0.2{}", path("orders", NAME));
        upstream.respond_with(NAME, &[response(308, &[&location], ""), response(201, &[], "2")]);
        let first = post(FORM, "a=1").key("moved");
        check_status(&act.send(&first).await?, 308)?;
        check_number(act, &first.clone().header("host", "127.0.0.2"), 2, false).await?;
        check_number(act, &first, 2, true).await.map(drop)
    })
    .await;
}
