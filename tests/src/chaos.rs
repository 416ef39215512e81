//! A proxy for TCP connections that can delay, hold and break what passes through.
//!
//! Tests use it to control the network between a gateway and the server, or the server and its store.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

/// How much is taken at a time.
const PIECE_BYTES: usize = 16 * 1024;

/// What happens to bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Weather {
    /// They pass. Each piece gets a different delay, up to this one.
    Passing { jitter: Duration },
    /// They wait.
    Held,
    /// Every connection is closed, and new ones at once.
    Broken,
}

/// A long or slow link.
#[derive(Clone, Copy, Debug, Default)]
pub struct Line {
    /// The round trip. A new connection takes one more.
    pub round_trip_ms: u64,
    /// By how many percent each way can be shorter or longer.
    pub jitter_percent: u32,
    /// In each direction. Connections take turns.
    pub mbit_per_s: Option<u64>,
}

/// What the connections of a proxy share.
#[derive(Debug)]
struct Way {
    target: SocketAddr,
    line: Line,
    /// Until when each direction is in use.
    busy: [Instant; 2],
    /// Older connections stay open, and pass nothing.
    since: Instant,
    pieces: u64,
    /// What passed, if a test wants to know.
    record: Option<Vec<u8>>,
}

/// A running proxy. Dropping it ends all its connections.
#[derive(Debug)]
pub struct ChaosProxy {
    address: SocketAddr,
    weather: watch::Sender<Weather>,
    way: Arc<Mutex<Way>>,
    task: JoinHandle<()>,
}

// === impl ChaosProxy ===

impl ChaosProxy {
    /// Starts a proxy in front of `target`. It lets everything pass.
    ///
    /// # Errors
    /// When it cannot listen.
    pub async fn start(target: SocketAddr) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(crate::ports::free()?)
            .await
            .context("the chaos proxy cannot listen")?;
        let address = listener.local_addr()?;
        let weather = watch::Sender::new(Weather::Passing { jitter: Duration::ZERO });
        let (line, since) = (Line::default(), Instant::now());
        let way = Arc::new(Mutex::new(Way {
            target,
            line,
            busy: [since; 2],
            since,
            pieces: 0,
            record: None,
        }));
        let task = tokio::spawn(accept(listener, weather.clone(), Arc::clone(&way)));
        Ok(Self { address, weather, way, task })
    }

    /// Simulates this link from now on.
    pub fn set_line(&self, line: Line) {
        self.way.lock().line = line;
    }

    /// New connections lead to `target`.
    pub fn lead_to(&self, target: SocketAddr) {
        self.way.lock().target = target;
    }

    /// The open connections stay open, and pass nothing more.
    pub fn mute(&self) {
        self.way.lock().since = Instant::now();
    }

    /// Where it listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Records everything from now on.
    pub fn record(&self) {
        self.way.lock().record = Some(Vec::new());
    }

    /// What was recorded, in both directions.
    #[must_use]
    pub fn recorded(&self) -> Vec<u8> {
        self.way.lock().record.clone().unwrap_or_default()
    }

    /// Lets everything pass, at once.
    pub fn pass(&self) {
        self.delay(Duration::ZERO);
    }

    /// Lets everything pass, each piece up to `jitter` late.
    pub fn delay(&self, jitter: Duration) {
        self.weather.send_replace(Weather::Passing { jitter });
    }

    /// Holds everything until the mode changes.
    pub fn hold(&self) {
        self.weather.send_replace(Weather::Held);
    }

    /// Breaks open and new connections until the mode changes.
    pub fn break_off(&self) {
        self.weather.send_replace(Weather::Broken);
    }
}

impl Drop for ChaosProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn accept(listener: TcpListener, weather: watch::Sender<Weather>, way: Arc<Mutex<Way>>) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let Ok((stream, _)) = accepted else { return };
                connections.spawn(connect(stream, weather.subscribe(), Arc::clone(&way)));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn connect(near: TcpStream, mut weather: watch::Receiver<Weather>, way: Arc<Mutex<Way>>) {
    let Way { target, line, .. } = *way.lock();
    wait_until(Instant::now() + Duration::from_millis(line.round_trip_ms)).await;
    if *weather.borrow() == Weather::Broken {
        return;
    }
    let Ok(far) = TcpStream::connect(target).await else { return };
    if near.set_nodelay(true).and(far.set_nodelay(true)).is_err() {
        return;
    }
    let (near_read, near_write) = near.into_split();
    let (far_read, far_write) = far.into_split();
    let out = copy(near_read, far_write, weather.clone(), &way, 0);
    let back = copy(far_read, near_write, weather.clone(), &way, 1);
    tokio::select! {
        ((), ()) = async { tokio::join!(out, back) } => {}
        // An error means that the proxy is gone.
        _ = weather.wait_for(|weather| *weather == Weather::Broken) => {}
    }
}

/// A timer would take a millisecond even if the time has come.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}

impl Way {
    /// When `piece` has left, and when it arrives.
    fn send(&mut self, piece: &[u8], direction: usize) -> (Instant, Instant) {
        self.pieces += 1;
        if let Some(record) = &mut self.record {
            record.extend_from_slice(piece);
        }
        let takes = self.line.mbit_per_s.map_or(0, |rate| piece.len() as u64 * 8 / rate);
        let left = self.busy[direction].max(Instant::now()) + Duration::from_micros(takes);
        self.busy[direction] = left;
        let one_way = Duration::from_millis(self.line.round_trip_ms) / 2;
        let jitter = one_way * self.line.jitter_percent / 100;
        (left, left + one_way.saturating_sub(jitter) + part_of(jitter * 2, self.pieces))
    }
}

/// Passes bytes on until the source ends, which ends the destination too.
async fn copy(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut weather: watch::Receiver<Weather>,
    way: &Mutex<Way>,
    direction: usize,
) {
    let (began, (sent, mut under_way)) = (Instant::now(), mpsc::channel(256));
    let send = async move {
        let mut piece = vec![0; PIECE_BYTES];
        while let Ok(length @ 1..) = from.read(&mut piece).await {
            let passing = weather.wait_for(|weather| *weather != Weather::Held).await.map(|w| *w);
            let Ok(Weather::Passing { jitter }) = passing else { return };
            let Way { pieces, since, .. } = *way.lock();
            wait_until(Instant::now() + part_of(jitter, pieces)).await;
            let (left, arrives) = way.lock().send(&piece[..length], direction);
            if began > since && sent.send((arrives, piece[..length].to_vec())).await.is_err() {
                return;
            }
            wait_until(left).await;
        }
    };
    let deliver = async move {
        while let Some((arrives, piece)) = under_way.recv().await {
            wait_until(arrives).await;
            to.write_all(&piece).await?;
        }
        to.shutdown().await
    };
    // The other side may have closed already.
    let _ended = tokio::join!(send, deliver);
}

/// A part of `jitter` that differs for each piece, but not between runs. Steps of the golden ratio
/// spread evenly and never repeat.
fn part_of(jitter: Duration, number: u64) -> Duration {
    const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
    let fraction = number.wrapping_mul(GOLDEN) >> 32;
    let nanos = (jitter.as_nanos() * u128::from(fraction)) >> 32;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait::until;

    /// Answers every byte with the same byte.
    async fn echo() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut read, mut write) = stream.split();
                    tokio::io::copy(&mut read, &mut write).await
                });
            }
        });
        address
    }

    async fn round_trip(stream: &mut TcpStream, byte: u8) -> std::io::Result<u8> {
        stream.write_all(&[byte]).await?;
        stream.read_u8().await
    }

    #[tokio::test]
    async fn holds_data_and_delivers_it_afterwards() {
        let proxy = ChaosProxy::start(echo().await).await.unwrap();
        let mut stream = TcpStream::connect(proxy.address()).await.unwrap();
        assert_eq!(round_trip(&mut stream, 1).await.unwrap(), 1);
        proxy.hold();
        let late = round_trip(&mut stream, 2);
        tokio::pin!(late);
        let early = tokio::time::timeout(Duration::from_millis(100), &mut late).await;
        assert!(early.is_err(), "passed while held");
        proxy.delay(Duration::from_millis(5));
        assert_eq!(late.await.unwrap(), 2);
    }

    #[tokio::test]
    async fn breaks_old_and_new_connections_until_it_is_repaired() {
        let proxy = ChaosProxy::start(echo().await).await.unwrap();
        let mut old = TcpStream::connect(proxy.address()).await.unwrap();
        assert_eq!(round_trip(&mut old, 1).await.unwrap(), 1);
        proxy.break_off();
        assert!(old.read_u8().await.is_err());
        let mut new = TcpStream::connect(proxy.address()).await.unwrap();
        assert!(round_trip(&mut new, 1).await.is_err());
        proxy.pass();
        until("it passes again", async || {
            let mut stream = TcpStream::connect(proxy.address()).await?;
            Ok((round_trip(&mut stream, 3).await? == 3).then_some(()))
        })
        .await
        .unwrap();
    }

    #[test]
    fn delays_differ_and_stay_below_the_jitter() {
        let jitter = Duration::from_millis(50);
        let delays: Vec<_> = (0..100).map(|number| part_of(jitter, number)).collect();
        assert!(delays.iter().all(|delay| *delay < jitter));
        assert!(delays.iter().any(|delay| *delay > jitter / 2));
        assert!(delays.windows(2).all(|pair| pair[0] != pair[1]));
    }
}
