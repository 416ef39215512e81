//! A real Postgres, for the time of a test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use tokio_postgres::{NoTls, SimpleQueryMessage};

use crate::ports;
use crate::processes::{Folder, Process};
use crate::tools::output;
use crate::wait::{DEADLINE, eventually};

/// How each user logs in.
const LOGINS: &str = "
local   all,replication all           trust
hostssl all             certified all cert
host    all             secretive all scram-sha-256
host    all             all       all trust
";

/// A server that ends when dropped. It gets `QUIT`, because `KILL` would leak its shared memory.
pub struct PostgresServer {
    process: Process,
    /// Its files and its socket are in `data` below this folder.
    pub folder: PathBuf,
    /// Its port on loopback.
    pub port: u16,
}

impl PostgresServer {
    /// Starts an empty server.
    pub fn start() -> Self {
        Self::with_data(super::create)
    }

    /// The same with more `variables` in its environment.
    pub fn start_with_variables(variables: &[(&str, String)]) -> Self {
        Self::with_data(|folder, port| {
            let mut command = super::create(folder, port)?;
            command.envs(variables.iter().cloned());
            Ok(command)
        })
    }

    /// Starts a replica of this server.
    pub fn replica(&self) -> Self {
        Self::with_data(|folder, port| {
            let mut copy = super::program("pg_basebackup", folder)?;
            copy.args(["--username=postgres", "--write-recovery-conf", "--checkpoint=fast"]);
            copy.args(["--no-sync", "-p", &self.port.to_string(), "-h"]);
            output(copy.arg(self.folder.join("data")))?;
            super::serve(folder, port)
        })
    }

    fn with_data(create: impl FnOnce(&Path, u16) -> anyhow::Result<Command>) -> Self {
        let (folder, port) = (Folder::with_signal("QUIT").unwrap(), ports::free().unwrap().port());
        let mut command = create(folder.path(), port).unwrap();
        fs::write(folder.path().join("data/pg_hba.conf"), LOGINS).unwrap();
        // Unlike a flag, a line of this file gives way to `ALTER SYSTEM`.
        let settings = folder.path().join("data/postgresql.conf");
        fs::write(&settings, fs::read_to_string(&settings).unwrap() + "\nfsync = off\n").unwrap();
        command.args(["-c", "max_connections=400"]);
        // The default that differs most from what the store needs.
        command.args(["-c", "default_transaction_isolation=serializable"]);
        let mut process = folder.start("postgres", &mut command);
        eventually("Postgres is ready", || {
            process.check_alive().unwrap();
            let file = fs::read_to_string(folder.path().join("data/postmaster.pid")).ok()?;
            let status = file.lines().nth(7)?;
            matches!(status.trim(), "ready" | "standby").then_some(())
        });
        Self { process, folder: folder.path().to_owned(), port }
    }

    /// Its log so far.
    pub fn log(&self) -> String {
        self.process.log().unwrap()
    }

    /// A URL for `user`, with `options`.
    pub fn url(&self, user: &str, options: &str) -> String {
        format!("postgres://{user}@127.0.0.1:{}/postgres?{options}", self.port)
    }

    /// Whether Postgres' own client can run `statement` at `url`. It gets no files or settings of this machine's user.
    pub fn psql(&self, url: &str, statement: &str) -> bool {
        let mut psql = Command::new(super::programs().unwrap().join("psql"));
        psql.env_clear().env("HOME", &self.folder).args([
            "--no-password",
            "--command",
            statement,
            url,
        ]);
        psql.output().unwrap().status.success()
    }

    /// Runs statements as the administrator, and returns the first column.
    pub async fn run(&self, statements: &str) -> Vec<String> {
        let url = self.url("postgres", "sslmode=disable");
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
        tokio::spawn(connection);
        // Replicas refuse this server's default.
        client.batch_execute("SET default_transaction_isolation = 'read committed'").await.unwrap();
        let answers = client.simple_query(statements).await.unwrap();
        let row = |answer| {
            let SimpleQueryMessage::Row(row) = answer else { return None };
            row.get(0).map(str::to_owned)
        };
        answers.into_iter().filter_map(row).collect()
    }
}

impl Drop for PostgresServer {
    fn drop(&mut self) {
        // If this fails, dropping the process kills it.
        let _ = self.process.signal(Signal::QUIT).and_then(|()| self.process.wait(DEADLINE));
    }
}
