use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;

use super::frames::frame;
use super::*;
use crate::http::problem::{Kind, Problem};

const WEB: (&str, &str) = ("content-type", "application/grpc-web+proto");
const TEXT: (&str, &str) = ("content-type", "application/grpc-web-text");
const STREAM: (&str, &str) = ("content-type", "application/connect+json");
const UNAVAILABLE: Option<Ending> = Some(Ending::FailedAfterMessage(Code::UNAVAILABLE));
const UNKNOWN: Option<Ending> = Some(Ending::FailedAfterMessage(Code::UNKNOWN));
const MISSING: Option<Ending> = Some(Ending::Missing);

fn lines(headers: &[(&str, &str)]) -> Vec<(String, Vec<u8>)> {
    headers.iter().map(|(name, value)| ((*name).to_owned(), value.as_bytes().to_vec())).collect()
}

fn ending(status: u16, headers: &[(&str, &str)], body: &[u8]) -> Option<Ending> {
    Ending::of(status, &lines(headers), Some(body))
}

fn after_message(flags: u8, last: &[u8]) -> Vec<u8> {
    [frame(0, b"paid!"), frame(flags, last)].concat()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn a_failure_is_found_in_each_encoding_of_grpc_web() {
    let trailers = b"grpc-message: grpc-status: 0\r\nGrpc-Status:14\r\n";
    let binary = after_message(0x80, trailers);
    for media_type in [WEB.1, "application/grpc-web", "Application/GRPC-Web+thrift; a=b"] {
        assert_eq!(ending(200, &[("content-type", media_type)], &binary), UNAVAILABLE);
    }
    for flushed_at in 0..binary.len() {
        let (start, end) = binary.split_at(flushed_at);
        let text = STANDARD.encode(start) + &STANDARD.encode(end);
        assert_eq!(ending(200, &[TEXT], text.as_bytes()), UNAVAILABLE, "{text}");
    }
    let compressed = after_message(0x81, &gzip(trailers));
    assert_eq!(ending(200, &[WEB, ("grpc-encoding", "gzip")], &compressed), UNAVAILABLE);
    assert_eq!(ending(200, &[WEB, ("content-encoding", "gzip")], &gzip(&binary)), UNAVAILABLE);
    assert_eq!(ending(200, &[("grpc-status", "14")], b""), Some(Ending::Failed(Code::UNAVAILABLE)));
    assert_eq!(ending(200, &[WEB, ("grpc-status", "0")], &binary), UNAVAILABLE);
}

#[test]
fn an_rpc_response_that_cannot_be_decompressed_has_no_grpc_status() {
    let paid = frame(0x80, b"grpc-status: 0");
    for encoding in ["br", "zstd", "gzip"] {
        for protocol in [WEB, TEXT, STREAM] {
            let headers = [protocol, ("content-encoding", encoding)];
            assert_eq!(ending(200, &headers, &paid), Some(Ending::Missing), "{headers:?}");
        }
    }
}

#[test]
fn an_rpc_failure_counts_as_mid_stream_only_if_the_response_has_a_message_frame() {
    let failed = Some(Ending::Failed(Code::UNAVAILABLE));
    let trailers = frame(0x80, b"grpc-status: 14");
    let end = frame(0x02, br#"{"error": {"code": "unavailable"}}"#);
    for (start, wanted) in [(Vec::new(), failed), (frame(0, b""), UNAVAILABLE)] {
        let web = [start.as_slice(), &trailers].concat();
        assert_eq!(ending(200, &[WEB], &web), wanted);
        assert_eq!(ending(200, &[TEXT], STANDARD.encode(&web).as_bytes()), wanted);
        assert_eq!(ending(200, &[STREAM], &[start.as_slice(), &end].concat()), wanted);
        assert_eq!(ending(200, &[WEB, ("grpc-status", "14")], &start), wanted);
    }
}

#[test]
fn a_grpc_web_message_that_looks_like_trailers_is_no_failure() {
    let lookalike = frame(0, &frame(0x80, b"grpc-status: 14\r\n"));
    let body = [lookalike, frame(0x80, b"grpc-status: 0\r\n")].concat();
    assert_eq!(ending(200, &[WEB], &body), None);
    let failure = frame(0x80, b"grpc-status: 14\r\n");
    assert_eq!(ending(200, &[("content-type", "application/grpc-webby")], &failure), None);
}

#[test]
fn a_call_without_a_readable_grpc_status_is_no_success() {
    let whole = after_message(0x80, b"grpc-status: 0");
    for length in 0..whole.len() {
        assert_eq!(ending(200, &[WEB], &whole[..length]), MISSING, "{length}");
    }
    assert_eq!(ending(200, &[TEXT], b"<html>"), MISSING);
    let unknown = Some(Ending::Failed(Code::UNKNOWN));
    for value in ["17", "-1", "", "ok", "256"] {
        assert_eq!(ending(200, &[WEB, ("grpc-status", value)], b""), unknown, "{value}");
    }
    let bomb = after_message(0x81, &gzip(&vec![b'\n'; 2 << 20]));
    assert_eq!(ending(200, &[WEB, ("grpc-encoding", "gzip")], &bomb), MISSING);
    assert_eq!(Ending::of(200, &lines(&[WEB]), None), None, "a large message is a result");
}

#[test]
fn the_result_of_a_connect_rpc_stream_is_read_from_its_last_frame() {
    let ends = |json: &str| ending(200, &[STREAM], &after_message(0x02, json.as_bytes()));
    assert_eq!(ends("{}"), None);
    assert_eq!(ends(r#"{"error": null, "metadata": {"error": ["x"]}}"#), None);
    assert_eq!(ends(r#"{"error": {"code": "unavailable"}}"#), UNAVAILABLE);
    assert_eq!(ends(r#"{"error": {}}"#), UNKNOWN);
    assert_eq!(ends(r#"{"error": {"code": "ok"}}"#), UNKNOWN);
    assert_eq!(ending(200, &[STREAM], &frame(0, b"{}")), MISSING);
}

#[test]
fn a_429_counts_as_resource_exhausted_only_if_it_carries_that_grpc_code() {
    let exhausted = Some(Ending::Failed(Code::RESOURCE_EXHAUSTED));
    assert_eq!(ending(429, &[("grpc-status", "8")], b""), exhausted);
    for body in [
        r#"{"code":"resource_exhausted"}"#,
        r#"{"code":8,"message":"","details":[]}"#,
        r#"{"error":"full","code":8,"message":"full"}"#,
    ] {
        assert_eq!(ending(429, &[], body.as_bytes()), exhausted, "{body}");
    }
    for body in ["", "[8,0,0]", r#"{"code":429}"#, r#"{"code":8,"limit":100}"#] {
        assert_eq!(ending(429, &[], body.as_bytes()), None, "{body}");
    }
    assert_eq!(ending(429, &[("grpc-status", "14")], b""), None, "a proxy's rate limit");
}

#[test]
fn a_gateway_error_has_the_grpc_code_unavailable_exactly_if_a_retry_can_succeed() {
    for kind in Kind::ALL {
        let problem = Problem::new(kind, 409, "100 % of\n`é`");
        for (_, media_type) in [WEB, TEXT, STREAM] {
            let protocol = Protocol::of_media_type(media_type.as_bytes()).unwrap();
            let error = protocol.error(&problem, Some(2));
            let ending = Ending::of(error.status, &error.headers, Some(&error.body));
            assert_eq!(ending.map(Ending::status), Some(if kind.retryable() { 503 } else { 400 }));
            assert!(error.headers.iter().all(|(_, value)| !value.contains(&b'\n')));
        }
    }
}

proptest! {
    #[test]
    fn the_rpc_response_parser_never_panics(body in prop::collection::vec(any::<u8>(), 0..40)) {
        for media_type in [WEB, TEXT, STREAM] {
            let _ = ending(200, &[media_type, ("grpc-encoding", "gzip")], &body);
        }
    }
}
