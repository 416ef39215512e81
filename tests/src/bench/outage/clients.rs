//! Clients that pay, and try again when that fails.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, bail};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::timeline::Timeline;
use super::{BOOK, Manner};
use crate::client::Client;
use crate::scripted::path;

/// Tries for one payment: the first, and ten more.
pub(super) const TRIES_MAX: u32 = 11;

/// The time between two payments of a client.
const PERIOD: Duration = Duration::from_secs(2);

/// Full jitter: from 0 to `BASE` × 2^try, but at most `CAP`.
const BASE: Duration = Duration::from_millis(500);
const CAP: Duration = Duration::from_secs(10);

const OVER_BUDGET: &[u8] = b"idempotency-over-budget";

/// The running crowd. Dropping it ends it.
pub(super) struct Clients(JoinSet<anyhow::Result<()>>);

/// What all of them share.
#[derive(Clone)]
struct Crowd {
    manner: Manner,
    gateway: SocketAddr,
    end: Instant,
    timeline: Timeline,
}

/// One payment, which is tried until it is made or given up.
struct Payment {
    crowd: Crowd,
    key: String,
    /// Kept for tries that follow at once.
    connection: Option<SendRequest<Full<Bytes>>>,
}

/// The result of an attempt.
enum PaymentResult {
    Paid,
    /// Retry later. The response may say when.
    Later(Option<Duration>),
}

// === impl Clients ===

impl Clients {
    /// Starts the clients, spread over one period. They pay until `end`.
    pub(super) fn start(
        count: u32,
        manner: Manner,
        gateway: SocketAddr,
        end: Instant,
        timeline: &Timeline,
    ) -> Self {
        let crowd = Crowd { manner, gateway, end, timeline: timeline.clone() };
        let mut all = JoinSet::new();
        for number in 0..count {
            let begin = Instant::now() + PERIOD * number / count;
            all.spawn(crowd.clone().pays(number, begin));
        }
        Self(all)
    }

    /// Waits until all of them have ended.
    pub(super) async fn end(mut self) -> anyhow::Result<()> {
        while let Some(client) = self.0.join_next().await {
            client??;
        }
        Ok(())
    }
}

// === impl Crowd ===

impl Crowd {
    /// Begins a payment every period, whatever the result of earlier ones.
    async fn pays(self, client: u32, mut begin: Instant) -> anyhow::Result<()> {
        let mut payments = JoinSet::new();
        for number in 0_u64.. {
            sleep_until(begin.min(self.end)).await;
            if Instant::now() >= self.end {
                break;
            }
            let key = format!("outage-{client}-{number}");
            payments.spawn(Payment { crowd: self.clone(), key, connection: None }.pay());
            begin += PERIOD;
        }
        while let Some(payment) = payments.join_next().await {
            payment??;
        }
        Ok(())
    }
}

// === impl Payment ===

impl Payment {
    async fn pay(mut self) -> anyhow::Result<()> {
        let end = self.crowd.end;
        for number in 0..TRIES_MAX {
            let PaymentResult::Later(after) = self.send().await? else { return Ok(()) };
            match self.crowd.manner {
                Manner::AtOnce => {}
                Manner::Spread => {
                    self.connection = None;
                    let most = CAP.min(BASE * 2_u32.saturating_pow(number));
                    let pause = after.unwrap_or_default() + most.mul_f64(fastrand::f64());
                    sleep_until(end.min(Instant::now() + pause)).await;
                }
            }
            if Instant::now() >= end {
                return Ok(());
            }
        }
        self.crowd.timeline.count(|second| second.given_up += 1);
        Ok(())
    }

    async fn send(&mut self) -> anyhow::Result<PaymentResult> {
        let request = Request::post(path(BOOK, "outage"))
            .header("host", "payments.example")
            .header("x-api-key", Client::Acme.api_key())
            .header("idempotency-key", self.key.as_str())
            .body(Full::new(Bytes::from_static(b"{}")))?;
        let mut connection = match self.connection.take().filter(|it| !it.is_closed()) {
            Some(connection) => connection,
            None => connect(self.crowd.gateway).await?,
        };
        connection.ready().await?;
        let (head, body) = connection.send_request(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        self.connection = Some(connection);
        if body.windows(OVER_BUDGET.len()).any(|it| it == OVER_BUDGET) {
            self.crowd.timeline.count(|second| second.over_budget += 1);
        }
        let after = head.headers.get("retry-after").and_then(|it| it.to_str().ok()?.parse().ok());
        match head.status {
            StatusCode::CREATED => Ok(PaymentResult::Paid),
            StatusCode::SERVICE_UNAVAILABLE => {
                Ok(PaymentResult::Later(after.map(Duration::from_secs)))
            }
            other => bail!("got {other}: {body:?}"),
        }
    }
}

async fn connect(to: SocketAddr) -> anyhow::Result<SendRequest<Full<Bytes>>> {
    let stream = TcpStream::connect(to).await.context("the gateway takes no connection")?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // It ends with its sender, which also gets its errors.
    tokio::spawn(connection);
    Ok(sender)
}
