//! A real Redis server, for the time of a test.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, RedisResult};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

/// Where the server's program is, if it is not `redis-server` on the path.
const PROGRAM: &str = "LATCHKEY_REDIS_SERVER";

/// Longer than a busy machine needs for anything.
const DEADLINE: Duration = Duration::from_secs(60);

/// A server on a free port of the loopback interface, killed when it is dropped.
pub(crate) struct RedisServer {
    child: Child,
    pub(crate) port: u16,
    settings: Vec<String>,
    program: PathBuf,
    pub(crate) folder: TempDir,
}

impl RedisServer {
    /// Starts one with more `settings` (`--name`, `value`).
    pub(crate) async fn start(settings: &[&str]) -> Self {
        let program = std::env::var_os(PROGRAM).unwrap_or_else(|| "redis-server".into());
        Self::start_program(program.as_ref(), settings).await
    }

    /// The same with another Redis or Valkey.
    pub(crate) async fn start_program(program: &Path, settings: &[&str]) -> Self {
        let settings: Vec<_> = settings.iter().map(ToString::to_string).collect();
        loop {
            let (port, folder) = (free_port(), tempfile::tempdir().unwrap());
            let child = spawn(program, folder.path(), port, &settings);
            let mut server = Self {
                child,
                port,
                settings: settings.clone(),
                program: program.to_owned(),
                folder,
            };
            // Another process may have taken the port.
            if server.answers().await {
                return server;
            }
        }
    }

    /// Starts a Sentinel that alone decides about `master`, which it calls `latchkey`.
    pub(crate) async fn sentinel(master: &Self) -> Self {
        let sentinel = Self::start(&["--sentinel"]).await;
        let command = |name: &str| redis::cmd("SENTINEL").arg(name).arg("latchkey").take();
        let mut monitor = command("MONITOR");
        let () = sentinel.ask(monitor.arg("127.0.0.1").arg(master.port).arg(1)).await;
        let mut set = command("SET");
        let () = sentinel.ask(set.arg("down-after-milliseconds").arg(1000)).await;
        sentinel
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("redis://127.0.0.1:{}/{path}", self.port)
    }

    /// Asks it something, past the store.
    pub(crate) async fn ask<T: FromRedisValue>(&self, command: &Cmd) -> T {
        ask(self.port, command).await.unwrap()
    }

    /// Runs a command whose words are separated by spaces.
    pub(crate) async fn tell(&self, command: &str) {
        self.ask::<redis::Value>(Cmd::new().arg(Vec::from_iter(command.split(' ')))).await;
    }

    /// What it says about itself; nothing if it does not answer.
    pub(crate) async fn info(&self, section: &str) -> String {
        ask(self.port, redis::cmd("INFO").arg(section)).await.unwrap_or_default()
    }

    /// Changes a setting.
    pub(crate) async fn set(&self, name: &str, value: &str) {
        let () = self.ask(redis::cmd("CONFIG").arg("SET").arg(name).arg(value)).await;
    }

    /// Kills it without warning.
    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Starts it again on its port, with what it kept on disk.
    pub(crate) async fn restart(&mut self) {
        self.child = spawn(&self.program, self.folder.path(), self.port, &self.settings);
        assert!(self.answers().await, "Redis did not come back");
    }

    /// Stops it where it is: its connections stay open, and nothing is answered.
    pub(crate) fn freeze(&self) {
        self.signal("-STOP");
    }

    /// Lets it go on.
    pub(crate) fn thaw(&self) {
        self.signal("-CONT");
    }

    fn signal(&self, signal: &str) {
        let pid = self.child.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// Waits until this very process answers on the port. False if it has ended instead.
    async fn answers(&mut self) -> bool {
        let ours = format!("process_id:{}\r\n", self.child.id());
        until("Redis answers", async || {
            let answers = self.info("server").await.contains(&ours);
            (answers || self.child.try_wait().unwrap().is_some()).then_some(answers)
        })
        .await
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Repeats `look` until it finds something.
pub(crate) async fn until<T>(what: impl Debug, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(Instant::now() < deadline, "waited too long: {what:?}");
        sleep(Duration::from_millis(10)).await;
    }
}

fn spawn(program: &Path, folder: &Path, port: u16, settings: &[String]) -> Child {
    // Sentinels want a file that they can write to.
    let file = folder.join("redis.conf");
    std::fs::OpenOptions::new().create(true).append(true).open(&file).unwrap();
    let spawned = Command::new(program)
        .arg(file)
        .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", ""])
        .args(["--repl-diskless-sync-delay", "0"])
        .arg("--dir")
        .arg(folder)
        .args(settings)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    spawned.unwrap_or_else(|error| {
        panic!(
            "cannot start {}: {error}. Run these tests with `cargo xtask test`, which brings a \
             Redis, or name the program of a Redis or Valkey server in {PROGRAM}.",
            program.display()
        )
    })
}

async fn ask<T: FromRedisValue>(port: u16, command: &Cmd) -> RedisResult<T> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(DEADLINE))
        .set_response_timeout(Some(DEADLINE));
    let client = redis::Client::open(("127.0.0.1", port))?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
    command.query_async(&mut connection).await
}

/// A free port. Nodes of a cluster also use the one that is 10,000 higher.
fn free_port() -> u16 {
    loop {
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let other = port.checked_add(10_000);
        if other.is_some_and(|port| std::net::TcpListener::bind(("127.0.0.1", port)).is_ok()) {
            return port;
        }
    }
}
