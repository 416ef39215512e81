//! Minimal HTTP over blocking sockets, so that tests can send a request in parts.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use crate::wait::DEADLINE;

/// A response.
#[derive(Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The status line and the headers, in lower case.
    pub head: String,
    /// The body.
    pub body: Vec<u8>,
}

impl Answer {
    /// The body as text.
    pub fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }
}

/// Connects, with a timeout for reads.
pub fn connect(address: SocketAddr) -> std::io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(DEADLINE))?;
    Ok(stream)
}

/// Sends a GET.
pub fn get(address: SocketAddr, path: &str) -> Answer {
    let mut stream = connect(address).unwrap();
    let head = format!("GET {path} HTTP/1.1\r\nhost: latchkey\r\nconnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).unwrap();
    answer(stream)
}

/// The head of a batch request, with more header lines.
pub fn batch_head(headers: &[&str], length: usize) -> String {
    call_head("/state/v2/batch", headers, length)
}

/// The head of a filter's call to `path`.
pub(super) fn call_head(path: &str, headers: &[&str], length: usize) -> String {
    let more: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
    format!(
        "POST {path} HTTP/1.1\r\nhost: latchkey\r\nconnection: close\r\n\
         content-type: application/x-protobuf\r\ncontent-length: {length}\r\n{more}\r\n"
    )
}

/// Reads one response, until the server closes the connection.
pub fn answer(mut stream: TcpStream) -> Answer {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    let split = bytes.windows(4).position(|at| at == b"\r\n\r\n").expect("an answer");
    let body = bytes.split_off(split + 4);
    let head = String::from_utf8(bytes).unwrap().to_lowercase();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Answer { status, head, body }
}
