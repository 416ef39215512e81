//! Signatures, and the limits of a call.

use std::time::Duration;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::any;

use super::receiver::{Receiver, SECRET};
use crate::webhooks::{CallError, Caller};
use crate::{WebhookSecrets, WebhookUrl, host_of};

const OTHER_SECRET: &str = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// From the tests of the libraries in <https://github.com/standard-webhooks/standard-webhooks>.
const SIGNATURE: &str = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";

fn sign_vector(secrets: &WebhookSecrets) -> String {
    secrets.sign("msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, br#"{"test": 2432232314}"#).unwrap()
}

fn secrets() -> WebhookSecrets {
    WebhookSecrets::parse(SECRET).unwrap()
}

#[test]
fn signatures_match_the_vector_of_standard_webhooks() {
    assert_eq!(sign_vector(&secrets()), SIGNATURE);
}

#[test]
fn each_secret_signs() {
    let other = sign_vector(&WebhookSecrets::parse(OTHER_SECRET).unwrap());
    let both = WebhookSecrets::parse(&format!("{OTHER_SECRET}\n{SECRET}\n")).unwrap();
    assert_eq!(sign_vector(&both), format!("{other} {SIGNATURE}"));
}

#[test]
fn invalid_secrets_are_rejected_without_being_quoted() {
    for text in [" ", "hunter2", "whsec_hunter2!", "whsec_hunter2A", &format!("{SECRET} hunter2")] {
        let error = WebhookSecrets::parse(text).unwrap_err();
        assert!(error.contains("openssl") && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn a_new_file_counts_at_once_and_a_broken_one_keeps_the_last_secrets() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secret");
    std::fs::write(&file, OTHER_SECRET).unwrap();
    let secrets = WebhookSecrets::open(&file).unwrap();
    assert_ne!(sign_vector(&secrets), SIGNATURE);
    for content in [SECRET, "", "whsec_half"] {
        std::fs::write(&file, content).unwrap();
        assert_eq!(sign_vector(&secrets), SIGNATURE, "{content}");
    }
    std::fs::remove_file(&file).unwrap();
    assert_eq!(sign_vector(&secrets), SIGNATURE);
}

#[test]
fn only_the_host_of_a_url_is_shown() {
    let url = "https://ada:hunter2@127.0.0.1:8443/hunter2?token=hunter2";
    assert_eq!(host_of(url), "127.0.0.1:8443");
    assert_eq!(format!("{:?}", WebhookUrl::parse(url).unwrap()), "127.0.0.1:8443");
    for invalid in ["127.0.0.1", "ftp://127.0.0.1", "http://", "http://127.0.0.1:99999/"] {
        assert!(WebhookUrl::parse(invalid).is_err(), "{invalid}");
    }
}

#[tokio::test]
async fn a_call_is_signed_over_its_id_time_and_body() {
    let receiver = Receiver::start().await;
    let response =
        Caller::new(secrets()).post(&receiver.url, "msg_1", b"{}".to_vec()).await.unwrap();
    assert_eq!((response.status, response.body), (200, b"ok".to_vec()));
    let call = receiver.take().remove(0);
    assert_eq!(call.header("content-type"), "application/json");
    assert_eq!((call.header("webhook-id"), call.json()), ("msg_1", serde_json::json!({})));
    let timestamp_s = call.header("webhook-timestamp").parse().unwrap();
    assert_eq!(
        call.header("webhook-signature"),
        secrets().sign("msg_1", timestamp_s, b"{}").unwrap()
    );
}

#[tokio::test]
async fn redirects_and_errors_are_returned_after_one_call() {
    let (receiver, caller) = (Receiver::start().await, Caller::new(secrets()));
    for status in [301, 302, 303, 307, 308, 404, 503] {
        receiver.respond(status, Vec::new());
        let response = caller.post(&receiver.url, "msg_1", b"{}".to_vec()).await.unwrap();
        assert_eq!((response.status, receiver.take().len()), (status, 1));
    }
}

#[tokio::test]
async fn a_response_has_room_for_a_body_in_base64_but_is_limited() {
    let (receiver, caller) = (Receiver::start().await, Caller::new(secrets()));
    receiver.respond(200, vec![b'a'; 2 << 20]);
    let response = caller.post(&receiver.url, "msg_1", b"{}".to_vec()).await.unwrap();
    assert_eq!(response.body.len(), 2 << 20);
    receiver.respond(200, vec![b'a'; 5 << 20]);
    let error = caller.post(&receiver.url, "msg_1", b"{}".to_vec()).await.err();
    assert_eq!(error, Some(CallError::TooLarge { host: host_of(&receiver.url), limit_mib: 4 }));
}

#[tokio::test]
async fn only_a_few_long_responses_are_kept_at_once_and_short_ones_never_wait() {
    let (receiver, caller) = (Receiver::start().await, Caller::new(secrets()));
    let post = async |caller: &Caller| caller.post(&receiver.url, "msg_1", Vec::new()).await;
    receiver.respond(200, vec![b'a'; 1 << 20]);
    let mut kept = Vec::new();
    for _ in 0..4 {
        kept.push(post(&caller).await.unwrap());
    }
    let impatient = caller.clone().with_timeout(Duration::from_millis(200));
    assert!(matches!(post(&impatient).await, Err(CallError::Timeout { .. })));
    receiver.respond(200, b"short".to_vec());
    assert_eq!(post(&caller).await.unwrap().body, b"short");
    kept.pop();
    receiver.respond(200, vec![b'a'; 1 << 20]);
    assert_eq!(post(&caller).await.unwrap().body.len(), 1 << 20);
}

#[tokio::test]
async fn a_password_in_the_url_is_decoded() {
    let receiver = Receiver::start().await;
    let url = receiver.url.replace("//", "//ann:p%40ss@");
    Caller::new(secrets()).post(&url, "msg_1", Vec::new()).await.unwrap();
    assert_eq!(receiver.take()[0].header("authorization"), "Basic YW5uOnBAc3M=");
}

#[tokio::test]
async fn only_429_with_retry_after_pauses_an_address() {
    let respond = async |Path(status): Path<u16>| {
        (StatusCode::from_u16(status).unwrap(), [("retry-after", "300")])
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(
        axum::serve(listener, Router::new().route("/{status}", any(respond))).into_future(),
    );
    let caller = Caller::new(secrets());
    for (status, is_paused) in [(429, true), (503, false), (200, false)] {
        let url = format!("http://{address}/{status}");
        caller.post(&url, "msg_1", Vec::new()).await.unwrap();
        assert_eq!(caller.is_paused(&url), is_paused, "{status}");
    }
}

#[tokio::test]
async fn a_call_ends_if_the_receiver_never_responds() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let host = silent.local_addr().unwrap().to_string();
    let caller = Caller::new(secrets()).with_timeout(Duration::from_millis(50));
    let error = caller.post(&format!("http://{host}/hunter2"), "msg_1", Vec::new()).await.err();
    assert_eq!(error, Some(CallError::Timeout { host }));
}

#[tokio::test]
async fn https_never_falls_back_to_plain_http() {
    let receiver = Receiver::start().await;
    let url = receiver.url.replace("http:", "https:");
    let error = Caller::new(secrets()).post(&url, "msg_1", b"{}".to_vec()).await.unwrap_err();
    assert!(!error.to_string().contains("hunter2"), "{error}");
    assert!(receiver.take().is_empty());
}
