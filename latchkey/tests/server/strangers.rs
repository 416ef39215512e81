//! Connections of strangers on a server that may open few files.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use latchkey_harness::latchkey::http::connect;
use latchkey_harness::latchkey::{Home, Server};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::output::claims;

/// More than the server may have.
const CONNECTIONS: usize = 600;

/// Lets the server open only 300 files.
fn limit_files(command: &mut Command) {
    let mut limited = Command::new("sh");
    limited.args(["-c", r#"ulimit -n 300; exec "$0" "$@""#]).arg(command.get_program());
    limited.args(command.get_args()).envs(command.get_envs().filter_map(|(k, v)| Some((k, v?))));
    *command = limited;
    command.stdin(Stdio::null()).stdout(Stdio::piped());
}

/// Half a request on each connection.
fn begin(at: SocketAddr) -> Vec<TcpStream> {
    let begin = |_| {
        let mut stream = connect(at).unwrap();
        // The server may have closed the connection.
        let _ = stream.write_all(b"GET /healthz HTTP/1.1\r\n");
        stream
    };
    (0..CONNECTIONS).map(begin).collect()
}

/// Sends an empty batch, and reads the start of the response.
fn call(gateway: &mut TcpStream) {
    let head = "POST /state/v1/batch HTTP/1.1\r\nhost: latchkey\r\n\
                content-type: application/x-protobuf\r\ncontent-length: 0\r\n\r\n";
    gateway.write_all(head.as_bytes()).unwrap();
    let mut response = [0; 4096];
    let length = gateway.read(&mut response).unwrap();
    assert!(response[..length].starts_with(b"HTTP/1.1 200 "), "{:?}", &response[..length]);
}

#[test]
fn strangers_on_any_listener_keep_no_gateway_out() {
    let home = Home::default();
    let server: Server = home.start_redirected(&[], &[], limit_files).serving();
    let mut gateway = server.connect();
    call(&mut gateway);
    for at in [server.metrics, server.admin, server.address] {
        let _strangers = begin(at);
        call(&mut gateway);
        claims(&server);
    }
}

#[test]
fn strangers_get_one_response_for_each_connection() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let mut stream = server.connect();
    stream.write_all(b"GET /healthz HTTP/1.1\r\nhost: latchkey\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.contains("connection: close"), "{response}");
}

/// Sends `unfinished` on thousands of connections, and checks memory after a gateway was served.
pub(crate) fn take_little_memory(server: &Server, unfinished: &[u8], gateway: impl Fn()) {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let before = server.memory_kib();
    let begin = |_| {
        let mut stream = server.connect();
        let _may_be_closed = stream.write_all(unfinished);
        stream
    };
    let count = limit.maximum.map_or(4_000, |files| (files / 3).min(4_000));
    let _strangers: Vec<_> = (0..count).map(begin).collect();
    gateway();
    let growth = server.memory_kib().saturating_sub(before) >> 10;
    println!("{count} times {} bytes: {growth} MiB", unfinished.len());
    // The chart allows 512.
    assert!(growth < 160, "{growth} MiB");
}

#[test]
fn unfinished_heads_take_a_fixed_amount_of_memory() {
    for bytes in [16_000, 62_000] {
        let home = Home::default();
        let server = home.serve(&[], &[]);
        let head = format!("POST /state/v1/batch HTTP/1.1\r\nx-long: {}", "a".repeat(bytes));
        take_little_memory(&server, head.as_bytes(), || claims(&server));
    }
}
