//! Tests of a filter's calls over one long gRPC stream.

use axum::body::BodyDataStream;
use futures_util::StreamExt as _;
use futures_util::stream::unfold;
use latchkey_core::wire::stream::{BATCH, GO_AWAY, PING};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::*;

struct Filter(UnboundedSender<Vec<u8>>, BodyDataStream);

impl Filter {
    async fn open(endpoint: &Endpoint, token: &str) -> Result<Self, StatusCode> {
        let (sender, receiver) = unbounded_channel::<Vec<u8>>();
        let body =
            unfold(receiver, async |mut it| Some((Ok::<_, Infallible>(it.recv().await?), it)));
        let request = axum::http::Request::post(format!("/{SERVICE}/{METHOD}"))
            .header(CONTENT_TYPE, "application/grpc")
            .header(AUTHORIZATION, format!("Bearer {token}"));
        let response = endpoint
            .router()
            .oneshot(request.body(Body::from_stream(body)).unwrap())
            .await
            .unwrap();
        if response.status() != StatusCode::OK {
            return Err(response.status());
        }
        let mut filter = Self(sender, response.into_body().into_data_stream());
        assert_eq!(filter.status().await, Some(200));
        Ok(filter)
    }

    /// Sends a stream message in chunks of three bytes. Its prefix declares `length` bytes after the `kind` byte.
    fn send(&self, kind: u8, length: usize, body: &[u8]) {
        let length = u32::try_from(length + 1).unwrap().to_be_bytes();
        for piece in [&[0][..], &length, &[kind], body].concat().chunks(3) {
            self.0.send(piece.to_vec()).unwrap();
        }
    }

    async fn status(&mut self) -> Option<u16> {
        let message = self.1.next().await?.unwrap();
        Some(u16::from_be_bytes([message[5], message[6]]))
    }
}

#[tokio::test]
async fn each_message_of_a_stream_needs_a_valid_token() {
    let Bench { endpoint, .. } = Bench::with(Tokens::parse(TOKEN).unwrap()).await;
    assert_eq!(Filter::open(&endpoint, "wrong").await.err(), Some(StatusCode::UNAUTHORIZED));
    let (mut filter, body) = (Filter::open(&endpoint, TOKEN).await.unwrap(), batch(&[claim(1, 1)]));
    filter.send(BATCH, body.len(), &body);
    assert_eq!(filter.status().await, Some(200));
    endpoint.replace_tokens(Tokens::parse("fedcba9876543210").unwrap());
    filter.send(BATCH, body.len(), &body);
    assert_eq!((filter.status().await, filter.status().await), (Some(401), None));
}

#[tokio::test]
async fn a_server_near_its_connection_limit_accepts_no_stream() {
    let Bench { endpoint, .. } = Bench::new().await;
    for (is_crowded, status) in [(false, 200), (true, 429)] {
        let request = axum::http::Request::post(format!("/{SERVICE}/{METHOD}"))
            .header(CONTENT_TYPE, "application/grpc")
            .extension(IsCrowded(Arc::new(move || is_crowded)));
        let response = endpoint.router().oneshot(request.body(Body::empty()).unwrap()).await;
        assert_eq!(response.unwrap().status(), status);
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_too_large_or_unfinished_ends_its_stream() {
    let Bench { endpoint, .. } = Bench::new().await;
    for (length, status) in [(REQUEST_BYTES_MAX as usize + 1, 413), (10, 503)] {
        let mut filter = Filter::open(&endpoint, "").await.unwrap();
        filter.send(BATCH, length, b"part");
        assert_eq!((filter.status().await, filter.status().await), (Some(status), None));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_server_answers_the_call_in_flight() {
    let Bench { endpoint, .. } = Bench::new().await;
    let earlier = Filter::open(&endpoint, "").await.unwrap();
    endpoint.end_streams(true);
    for mut filter in [earlier, Filter::open(&endpoint, "").await.unwrap()] {
        assert_eq!(filter.status().await, Some(GO_AWAY));
        filter.send(PING, 0, b"");
        assert_eq!((filter.status().await, filter.status().await), (Some(200), None));
    }
}
