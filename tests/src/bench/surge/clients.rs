//! Clients that start operations whatever the answers, and retry as an SDK does.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::bench::load::read_response;
use crate::client::Client;

/// The clients' pool of connections. Further operations wait for one.
pub(super) const CONNECTIONS_MAX: usize = 8_000;

/// The header that names one of many clients.
pub(super) const CLIENT_HEADER: &str = "x-caller";

/// Enough to keep Envoy alone busy while the service works.
const CAPACITY_CONNECTIONS: usize = 1_000;

const TRIES: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE_MIN: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: usize = 4_096;

/// Operations begin at a fixed rate for some time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Phase {
    pub(super) per_s: u32,
    pub(super) seconds: u32,
}

/// What became of one operation. Times count from the start of the load.
#[derive(Clone, Copy, Debug)]
pub(super) struct Operation {
    pub(super) due: Duration,
    pub(super) ended: Duration,
    pub(super) failed_tries: usize,
    pub(super) has_succeeded: bool,
}

pub(super) struct Clients {
    gateway: SocketAddr,
    /// How many names the clients have.
    names: u64,
    idle: Mutex<Vec<Connection>>,
    connections: Semaphore,
    next_operation: AtomicU64,
}

struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

enum Ending {
    Success,
    RetryAfter(Duration),
    GiveUp,
}

impl Clients {
    pub(super) fn new(gateway: SocketAddr, names: u64) -> Arc<Self> {
        Arc::new(Self {
            gateway,
            names,
            idle: Mutex::default(),
            connections: Semaphore::new(CONNECTIONS_MAX),
            next_operation: AtomicU64::new(0),
        })
    }

    /// How many operations succeed in a second, if each client waits for its response.
    pub(super) async fn capacity(self: &Arc<Self>, duration: Duration) -> u32 {
        let began = Instant::now();
        let mut tasks = JoinSet::new();
        for _ in 0..CAPACITY_CONNECTIONS {
            let clients = Arc::clone(self);
            tasks.spawn(async move {
                let mut successes = 0;
                while began.elapsed() < duration {
                    let ending = clients.send(clients.new_operation()).await;
                    successes += u32::from(matches!(ending, Ending::Success));
                }
                successes
            });
        }

        let successes: u32 = tasks.join_all().await.into_iter().sum();
        (f64::from(successes) / began.elapsed().as_secs_f64()) as u32
    }

    /// Plays the `phases`, and waits for the end of each operation.
    pub(super) async fn play(self: &Arc<Self>, phases: &[Phase]) -> Vec<Operation> {
        let began = Instant::now();
        let mut due = Duration::ZERO;
        let mut tasks = JoinSet::new();
        for phase in phases {
            for _ in 0..phase.per_s * phase.seconds {
                sleep_until(began + due).await;
                tasks.spawn(Arc::clone(self).operate(began, due));
                due += Duration::from_secs(1) / phase.per_s;
            }
        }
        tasks.join_all().await
    }

    async fn operate(self: Arc<Self>, began: Instant, due: Duration) -> Operation {
        let number = self.new_operation();
        let mut failed_tries = 0;
        let has_succeeded = loop {
            let ending = self.send(number).await;
            if let Ending::Success = ending {
                break true;
            }

            failed_tries += 1;
            match ending {
                Ending::RetryAfter(pause) if failed_tries < TRIES => sleep(pause).await,
                Ending::RetryAfter(_) | Ending::GiveUp | Ending::Success => break false,
            }
        };
        Operation { due, ended: began.elapsed(), failed_tries, has_succeeded }
    }

    fn new_operation(&self) -> u64 {
        self.next_operation.fetch_add(1, Ordering::Relaxed)
    }

    /// One try. The wait for a connection has a timeout of its own. Otherwise a long surge would
    /// only send requests whose clients are about to hang up.
    async fn send(&self, number: u64) -> Ending {
        let Ok(Ok(_permit)) = timeout(TIMEOUT, self.connections.acquire()).await else {
            return Ending::RetryAfter(PAUSE_MIN);
        };

        match timeout(TIMEOUT, self.exchange(number)).await {
            Ok(Ok(ending)) => ending,
            Ok(Err(_)) | Err(_) => Ending::RetryAfter(PAUSE_MIN),
        }
    }

    async fn exchange(&self, number: u64) -> anyhow::Result<Ending> {
        let idle = self.idle.lock().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => Connection {
                stream: TcpStream::connect(self.gateway).await?,
                buffer: vec![0; RESPONSE_BYTES_MAX],
            },
        };

        let body = format!("{{\"id\":{number}}}");
        let request = format!(
            "POST /payments HTTP/1.1\r\nhost: api\r\nx-api-key: {}\r\n{CLIENT_HEADER}: client-{}\r\n\
             idempotency-key: operation-{number}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            Client::Acme.api_key(),
            number % self.names,
            body.len(),
        );
        connection.stream.write_all(request.as_bytes()).await?;
        let (head, _) = read_response(&mut connection.stream, &mut connection.buffer).await?;

        let ending = Ending::of(&String::from_utf8_lossy(&connection.buffer[..head]));
        self.idle.lock().push(connection);
        Ok(ending)
    }
}

impl Ending {
    fn of(head: &str) -> Self {
        if head.starts_with("HTTP/1.1 201 ") {
            return Self::Success;
        }
        if head.contains("\r\nx-should-retry: false\r\n") {
            return Self::GiveUp;
        }

        let seconds =
            head.lines().find_map(|line| line.strip_prefix("retry-after: ")?.parse().ok());
        Self::RetryAfter(Duration::from_secs(seconds.unwrap_or(0)).max(PAUSE_MIN))
    }
}
