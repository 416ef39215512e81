//! A real Redis server, for the time of a test.

use std::path::Path;
use std::process::Command;

use redis::{AsyncConnectionConfig, Cmd, FromRedisValue, RedisResult};
use rustix::process::Signal;

use crate::processes::{Folder, Process};
use crate::wait::{DEADLINE, until_some};
use crate::{ports, tools};

/// A server, killed when dropped.
pub struct RedisServer {
    process: Process,
    command: Command,
    /// Its port on loopback.
    pub port: u16,
    /// Has its data and `redis.conf`.
    pub folder: Folder,
}

impl RedisServer {
    /// Starts one with more `settings` (`--name`, `value`).
    pub async fn start(settings: &[&str]) -> Self {
        Self::start_program(&tools::redis_server().unwrap(), settings).await
    }

    /// The same with another Redis or Valkey.
    pub async fn start_program(program: &Path, settings: &[&str]) -> Self {
        let (port, folder) = (ports::free().unwrap().port(), Folder::new().unwrap());
        let mut command = super::command(program, folder.path(), port).unwrap();
        let process = folder.start("redis", command.args(settings));
        let mut server = Self { process, command, port, folder };
        server.until_ready().await;
        server
    }

    /// Starts a Sentinel that alone decides about `master`, which it calls `latchkey`.
    pub async fn sentinel(master: &Self) -> Self {
        let sentinel = Self::start(&["--sentinel"]).await;
        let command = |name: &str| redis::cmd("SENTINEL").arg(name).arg("latchkey").take();
        let mut monitor = command("MONITOR");
        let () = sentinel.ask(monitor.arg("127.0.0.1").arg(master.port).arg(1)).await;
        let mut set = command("SET");
        let () = sentinel.ask(set.arg("down-after-milliseconds").arg(1000)).await;
        sentinel
    }

    /// Its URL. `path` has the database and options.
    pub fn url(&self, path: &str) -> String {
        format!("redis://127.0.0.1:{}/{path}", self.port)
    }

    /// Sends a command directly.
    pub async fn ask<T: FromRedisValue>(&self, command: &Cmd) -> T {
        ask(self.port, command).await.unwrap()
    }

    /// Runs a command whose words are separated by spaces.
    pub async fn tell(&self, command: &str) {
        self.ask::<redis::Value>(Cmd::new().arg(Vec::from_iter(command.split(' ')))).await;
    }

    /// A section of `INFO`. It is empty if Redis does not respond.
    pub async fn info(&self, section: &str) -> String {
        ask(self.port, redis::cmd("INFO").arg(section)).await.unwrap_or_default()
    }

    /// Changes a setting.
    pub async fn set(&self, name: &str, value: &str) {
        let () = self.ask(redis::cmd("CONFIG").arg("SET").arg(name).arg(value)).await;
    }

    /// Kills it without warning.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts it again on its port, with what it kept on disk.
    pub async fn restart(&mut self) {
        self.process = self.folder.start("redis", &mut self.command);
        self.until_ready().await;
    }

    /// Sets `variables` in its environment, from its next start on.
    pub fn set_variables(&mut self, variables: &[(&str, String)]) {
        self.command.envs(variables.iter().cloned());
    }

    /// Pauses it. Its connections stay open, but get no replies.
    pub fn freeze(&self) {
        self.process.signal(Signal::STOP).unwrap();
    }

    /// Resumes it.
    pub fn thaw(&self) {
        self.process.signal(Signal::CONT).unwrap();
    }

    async fn until_ready(&mut self) {
        let ours = format!("process_id:{}\r\n", self.process.pid());
        until_some("Redis responds", async || {
            self.process.check_alive().unwrap();
            self.info("server").await.find(&ours)
        })
        .await;
    }
}

async fn ask<T: FromRedisValue>(port: u16, command: &Cmd) -> RedisResult<T> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(DEADLINE))
        .set_response_timeout(Some(DEADLINE));
    let client = redis::Client::open(("127.0.0.1", port))?;
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
    command.query_async(&mut connection).await
}
