//! A running `latchkey serve`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::ExitStatus;

use rustix::process::Signal;

use super::http::{Answer, answer, batch_head, call_head, connect, get};
use crate::processes::Process;
use crate::wait::DEADLINE;

/// A server, killed when dropped. [`Self::serving`] fills in its addresses.
pub struct Server {
    process: Process,
    /// The state endpoint.
    pub address: SocketAddr,
    /// The listener for metrics.
    pub metrics: SocketAddr,
    /// The admin API.
    pub admin: SocketAddr,
}

/// A server that has ended.
#[derive(Debug)]
pub struct Ended {
    /// Its exit status.
    pub status: ExitStatus,
    /// Its standard error.
    pub log: String,
}

impl Server {
    pub(super) fn new(process: Process) -> Self {
        let unknown = (Ipv4Addr::LOCALHOST, 0).into();
        Self { process, address: unknown, metrics: unknown, admin: unknown }
    }

    /// Waits until it has printed its addresses.
    pub fn serving(mut self) -> Self {
        for line in BufReader::new(self.process.take_stdout().unwrap()).lines() {
            let line = line.unwrap().replace("https://", "http://");
            let json = serde_json::from_str(&line).unwrap_or(serde_json::Value::Null);
            let line = json["message"].as_str().unwrap_or(&line);
            match line.split_once(" on http://") {
                Some(("latchkey: state endpoint", at)) => self.address = at.parse().unwrap(),
                Some(("latchkey: metrics", at)) => {
                    self.metrics = at.strip_suffix("/metrics").unwrap().parse().unwrap();
                }
                Some(("latchkey: admin API", at)) => {
                    self.admin = at.parse().unwrap();
                    return self;
                }
                _ => panic!("unexpected line: {line}"),
            }
        }
        panic!("the server did not start: {}", self.log())
    }

    /// The value for `LATCHKEY_SERVER`.
    pub fn url(&self) -> String {
        format!("http://{}", self.admin)
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal).unwrap();
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Its resident memory.
    pub fn memory_kib(&self) -> u64 {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.pid())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
        line.trim().trim_end_matches(" kB").parse().unwrap()
    }

    /// Waits until it ends.
    pub fn ended(mut self) -> Ended {
        Ended { status: self.process.wait(DEADLINE).unwrap(), log: self.log() }
    }

    /// Stops it gracefully. It logs in the background, so only now is its log complete.
    pub fn stop(self) -> Ended {
        self.signal(Signal::TERM);
        self.ended()
    }

    /// Kills it like `kill -9`.
    pub fn kill(mut self) {
        self.process.kill();
    }

    /// Its standard error so far.
    pub fn log(&self) -> String {
        self.process.log().unwrap()
    }

    /// Connects to the state endpoint.
    pub fn connect(&self) -> TcpStream {
        connect(self.address).unwrap()
    }

    /// Sends a GET to the state endpoint.
    pub fn get(&self, path: &str) -> Answer {
        get(self.address, path)
    }

    /// Sends a batch as filters do, with more header lines.
    pub fn batch(&self, headers: &[&str], body: &[u8]) -> Answer {
        self.call(&batch_head(headers, body.len()), body)
    }

    /// Sends a filter's reports.
    pub fn report(&self, body: &[u8]) -> Answer {
        self.call(&call_head("/state/v1/observations", &[], body.len()), body)
    }

    fn call(&self, head: &str, body: &[u8]) -> Answer {
        let mut stream = self.connect();
        stream.write_all(head.as_bytes()).unwrap();
        stream.write_all(body).unwrap();
        answer(stream)
    }
}
