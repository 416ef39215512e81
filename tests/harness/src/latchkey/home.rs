//! A home folder for each test.

use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use super::{Ended, Output, Server};
use crate::processes::{Folder, Process};
use crate::wait::eventually;
use crate::{redis, tools};

type Variables<'a> = &'a [(&'a str, &'a str)];

/// The `HOME` of a test's servers and commands. It has their store.
pub struct Home {
    folder: Folder,
    variables: Variables<'static>,
}

impl Default for Home {
    fn default() -> Self {
        Self::with(&[])
    }
}

impl Home {
    /// A home where all servers and commands get these environment variables.
    pub fn with(variables: Variables<'static>) -> Self {
        Self { folder: Folder::new().unwrap(), variables }
    }

    /// The path of a file in it.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Starts a server, and waits until it serves.
    pub fn serve(&self, flags: &[&str], variables: Variables<'_>) -> Server {
        self.start(flags, variables).serving()
    }

    /// Starts a server, and waits until it fails.
    pub fn fail(&self, flags: &[&str], variables: Variables<'_>) -> Ended {
        self.start(flags, variables).ended()
    }

    /// Starts a server. Listeners that `flags` do not set get free ports.
    pub fn start(&self, flags: &[&str], variables: Variables<'_>) -> Server {
        self.start_redirected(flags, variables, |_| {})
    }

    /// Like [`Self::start`], but `redirect` can send the output somewhere else.
    pub fn start_redirected(
        &self,
        flags: &[&str],
        variables: Variables<'_>,
        redirect: impl FnOnce(&mut Command),
    ) -> Server {
        let mut command = self.command(variables);
        command.arg("serve").args(flags);
        for listener in ["--listen", "--metrics-listen", "--admin-listen"] {
            if !flags.contains(&listener) {
                command.args([listener, "127.0.0.1:0"]);
            }
        }
        // Tests must not find lines of an earlier server.
        std::fs::write(self.path("latchkey.log"), "").unwrap();
        let redirect = |command: &mut Command| redirect(command.stdout(Stdio::piped()));
        let (folder, watchdog) = (self.folder.path(), &self.folder.watchdog);
        let process = Process::redirected("latchkey", &mut command, folder, watchdog, redirect);
        Server::new(process.unwrap())
    }

    /// Runs a command to its end, without a terminal.
    pub fn run(&self, arguments: &[&str], variables: Variables<'_>) -> Output {
        self.run_with(arguments, variables, "")
    }

    /// Runs a command with `input` on its standard input.
    pub fn run_with(&self, arguments: &[&str], variables: Variables<'_>, input: &str) -> Output {
        let mut command = self.command(variables);
        command.args(arguments).stdin(Stdio::piped());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        // The command may end without reading it.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        Output {
            code: output.status.code().unwrap(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    /// Creates a token for the admin API.
    pub fn token(&self, name: &str, role: &str) -> String {
        let created = self.run(&["token", "create", "--name", name, "--role", role], &[]).ok();
        created.out.trim_end().to_owned()
    }

    /// Starts an empty Redis at [`Self::redis_url`].
    pub fn start_redis(&self) -> Process {
        let (program, socket) = (tools::redis_server().unwrap(), self.path("redis.sock"));
        let mut command = redis::command(&program, self.folder.path(), 0).unwrap();
        let redis = self.folder.start("redis", command.arg("--unixsocket").arg(&socket));
        eventually("Redis listens", || UnixStream::connect(&socket).ok());
        redis
    }

    /// The URL of a socket in this folder.
    pub fn redis_url(&self) -> String {
        format!("redis+unix://{}", self.path("redis.sock").display())
    }

    fn command(&self, variables: Variables<'_>) -> Command {
        let mut command = Command::new(tools::binaries().unwrap().join("latchkey"));
        command.env_clear().env("HOME", self.folder.path());
        command.envs(self.variables.iter().chain(variables).copied());
        command
    }
}
