//! An upstream that can be down, and that can be overloaded.
//!
//! While it is down, it returns 503 at once. While it is up, its work per second is limited. A
//! payment costs three units, and a 503 costs one. So under several times its usual load it only
//! rejects, and stays down after its fault is fixed.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

use super::timeline::Timeline;

/// Units of work a second: 150 payments, where clients make 100.
const WORK_PER_S: f64 = 450.0;
/// What may be done at once after a pause: a tenth of a second's work.
const WORK_AT_ONCE: f64 = WORK_PER_S / 10.0;
const PAYMENT: f64 = 3.0;
const REFUSAL: f64 = 1.0;

/// The state of the upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Up,
    Down,
}

/// The running upstream. Dropping it ends it.
pub(super) struct Overloadable {
    address: SocketAddr,
    desk: Arc<Mutex<Desk>>,
    task: JoinHandle<()>,
}

/// The remaining capacity.
#[derive(Debug)]
struct Desk {
    health: Health,
    /// Units of work. Rejections can take it below 0.
    work: f64,
    at: Instant,
}

// === impl Desk ===

impl Desk {
    /// Whether a request of this moment is served.
    fn serves(&mut self, now: Instant) -> bool {
        let gained = now.saturating_duration_since(self.at).as_secs_f64() * WORK_PER_S;
        self.at = now;
        self.work = (self.work + gained).min(WORK_AT_ONCE);
        if self.health == Health::Up && self.work >= PAYMENT {
            self.work -= PAYMENT;
            return true;
        }
        // At most a second's work can be outstanding.
        self.work = (self.work - REFUSAL).max(-WORK_PER_S);
        false
    }
}

// === impl Overloadable ===

impl Overloadable {
    /// Starts one that is up, and counts in `timeline`.
    pub(super) async fn start(timeline: Timeline) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
            .await
            .context("the upstream cannot listen")?;
        let address = listener.local_addr()?;
        let desk = Desk { health: Health::Up, work: WORK_AT_ONCE, at: Instant::now() };
        let desk = Arc::new(Mutex::new(desk));
        let task = tokio::spawn(accept(listener, Arc::clone(&desk), timeline));
        Ok(Self { address, desk, task })
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) fn set(&self, health: Health) {
        self.desk.lock().health = health;
    }
}

impl Drop for Overloadable {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, desk: Arc<Mutex<Desk>>, timeline: Timeline) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(converse(stream, Arc::clone(&desk), timeline.clone()));
        while connections.try_join_next().is_some() {}
    }
}

async fn converse(stream: TcpStream, desk: Arc<Mutex<Desk>>, timeline: Timeline) {
    let service = service_fn(async |request: Request<Incoming>| {
        let serves = desk.lock().serves(Instant::now());
        let first = request.headers().get("idempotency-attempt").is_some_and(|it| it == "1");
        timeline.count(|second| {
            *(if first { &mut second.firsts } else { &mut second.again }) += 1;
            second.served += u64::from(serves);
        });
        let mut response = Response::new(String::new());
        let status = if serves { StatusCode::CREATED } else { StatusCode::SERVICE_UNAVAILABLE };
        *response.status_mut() = status;
        Ok::<_, Infallible>(response)
    });
    // Errors here are connections that the gateway closes.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::{Desk, Health, WORK_AT_ONCE};

    /// Spreads requests over ten seconds, and returns how many are served.
    fn served(requests: u32) -> u32 {
        let begun = Instant::now();
        let mut desk = Desk { health: Health::Up, work: WORK_AT_ONCE, at: begun };
        let apart = Duration::from_secs(10) / requests;
        (0..requests).map(|number| u32::from(desk.serves(begun + apart * number))).sum()
    }

    #[test]
    fn an_overloaded_service_serves_nothing() {
        assert_eq!(served(1_000), 1_000, "100 a second");
        let (busy, collapsed) = (served(2_000), served(8_000));
        assert!((1_000..2_000).contains(&busy), "{busy} of 200 a second");
        assert!(collapsed < 100, "{collapsed} of 800 a second");
    }

    #[test]
    fn it_serves_nothing_while_it_is_down() {
        let mut desk = Desk { health: Health::Down, work: WORK_AT_ONCE, at: Instant::now() };
        assert!(!desk.serves(Instant::now()));
    }
}
