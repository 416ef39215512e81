//! A `latchkey serve` of its own for each test, and the command line beside it.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

/// How long anything may take before a test gives up: long, since machines may be slow.
/// The gateways' secret.
pub(crate) const SECRET: &str = "of-sixteen-bytes";

const DEADLINE: Duration = Duration::from_secs(60);

/// Where a server and its store live.
pub(crate) struct Home(TempDir);

/// A server that runs. It ends when it is dropped.
pub(crate) struct Server {
    child: Child,
    /// Where its state endpoint is.
    pub(crate) state: SocketAddr,
    /// Where its admin API is.
    pub(crate) admin: SocketAddr,
}

/// What a command has said.
#[derive(Debug)]
pub(crate) struct Said {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

// === impl Home ===

impl Home {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
        command
            .env_clear()
            .env("HOME", self.0.path())
            .env("LATCHKEY_SECRET", SECRET)
            .stdin(Stdio::null());
        command
    }

    /// Starts a server on free ports, and returns once it serves.
    pub(crate) fn serve(&self, flags: &[&str]) -> Server {
        let log = self.path("log");
        let mut child = self
            .command()
            .args(["serve", "--listen", "127.0.0.1:0", "--metrics-listen", "off"])
            .args(["--admin-listen", "127.0.0.1:0"])
            .args(flags)
            .stdout(Stdio::piped())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut address = |before: &str| {
            let Some(Ok(line)) = lines.next() else {
                panic!("it did not start: {}", std::fs::read_to_string(&log).unwrap())
            };
            let line = line.replace("https://", "http://");
            line.strip_prefix(before).unwrap_or_else(|| panic!("{line}")).parse().unwrap()
        };
        let state = address("latchkey: state endpoint on http://");
        let admin = address("latchkey: admin API on http://");
        Server { child, state, admin }
    }

    /// Runs a command to its end, without a terminal.
    pub(crate) fn run(&self, arguments: &[&str], variables: &[(&str, &str)]) -> Said {
        self.run_with(arguments, variables, "")
    }

    /// Runs a command with `input` on its standard input.
    pub(crate) fn run_with(
        &self,
        arguments: &[&str],
        variables: &[(&str, &str)],
        input: &str,
    ) -> Said {
        let mut command = self.command();
        command.args(arguments).envs(variables.iter().copied()).stdin(Stdio::piped());
        let spawned = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.unwrap();
        // Who does not read it has said no to it.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        let output = child.wait_with_output().unwrap();
        Said {
            code: output.status.code().unwrap(),
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
        }
    }

    /// Makes a token of this role.
    pub(crate) fn token(&self, name: &str, role: &str) -> String {
        let said = self.run(&["token", "create", "--name", name, "--role", role], &[]).ok();
        said.out.trim_end().to_owned()
    }
}

// === impl Server ===

impl Server {
    /// What `LATCHKEY_SERVER` is for it.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.admin)
    }

    /// Sends a batch as filters do, and returns the reply's bytes.
    pub(crate) fn batch(&self, body: &[u8]) -> Vec<u8> {
        let mut stream = TcpStream::connect(self.state).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        let head = format!(
            "POST /state/v1/batch HTTP/1.1\r\nhost: latchkey\r\nconnection: close\r\n\
             content-type: application/x-protobuf\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(body).unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        assert!(answer.starts_with(b"HTTP/1.1 200 "), "{}", String::from_utf8_lossy(&answer));
        let end = answer.windows(4).position(|at| at == b"\r\n\r\n").unwrap();
        answer.split_off(end + 4)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended, which is as good.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

// === impl Said ===

impl Said {
    #[track_caller]
    pub(crate) fn ok(self) -> Self {
        self.code(0)
    }

    #[track_caller]
    pub(crate) fn code(self, wanted: i32) -> Self {
        assert_eq!(self.code, wanted, "{}\n{}", self.out, self.err);
        self
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|why| panic!("{why}: {}", self.out))
    }
}

/// Waits until `probe` gives something.
pub(crate) fn eventually<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(started.elapsed() < DEADLINE, "not within {DEADLINE:?}: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}
