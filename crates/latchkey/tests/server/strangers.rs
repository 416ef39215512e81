//! Unauthenticated connections to a server with a low limit on open files.

use std::collections::VecDeque;
use std::io::{Read as _, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use latchkey_core::wire::Message as _;
use latchkey_core::wire::state_v1::{BatchRequest, Gateway};
use latchkey_harness::latchkey::http::{batch_head, connect};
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
    let head = "POST /state/v2/batch HTTP/1.1\r\nhost: latchkey\r\n\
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

/// 10,000 strangers each `hold` what they can, on all listeners in turn, while `gateway` is served.
pub(crate) fn take_little_memory<T>(
    server: &Server,
    hold: impl Fn(SocketAddr, usize) -> T,
    gateway: impl Fn(),
) {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    // Tests share their files. The server has closed all but the last strangers, so the others can go.
    let (mut strangers, mut most_kib) = (VecDeque::new(), 0);
    for number in 0..10_000 {
        let at = [server.address, server.admin, server.address, server.metrics][number % 4];
        strangers.push_back(hold(at, number / 4));
        strangers.drain(..strangers.len().saturating_sub(2_500));
        if number % 250 == 249 {
            gateway();
            most_kib = most_kib.max(server.memory_kib());
        }
    }
    println!("at most {most_kib} KiB");
    assert!(most_kib < 200_000_000 / 1024, "{most_kib} KiB");
}

/// Sends `bytes`, unless the server closes the connection first.
pub(crate) fn send<S: Write>(mut stream: S, bytes: &[u8]) -> S {
    let _may_be_closed = stream.write_all(bytes);
    stream
}

/// The longest unfinished requests: a head for each listener's limit, or a sign-in.
pub(crate) fn unfinished(server: &Server, at: SocketAddr, number: usize) -> Vec<u8> {
    let long = "a".repeat(if at == server.admin { 62_000 } else { 16_000 });
    let head = format!("POST /api/v1/session HTTP/1.1\r\nhost: localhost\r\nx-long: {long}");
    let rest = "\r\ncontent-type: application/json\r\ncontent-length: 4096\r\n\r\n".to_owned()
        + &" ".repeat(4_095);
    if at == server.admin && number % 2 == 1 { head + &rest } else { head }.into()
}

#[test]
fn ten_thousand_strangers_take_less_than_200_mb() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let hold = |at, number| send(connect(at).unwrap(), &unfinished(&server, at, number));
    take_little_memory(&server, hold, || claims(&server));
}

#[test]
fn a_gateway_of_one_namespace_cannot_take_the_room_of_others() {
    let home = Home::default();
    let file = home.path("tokens");
    std::fs::write(
        &file,
        "0123456789abcdef-cards namespace=cards\n0123456789abcdef-test namespace=test",
    )
    .unwrap();
    let server = home.serve(&["--token-file", file.to_str().unwrap()], &[]);
    let head = batch_head(&["authorization: Bearer 0123456789abcdef-cards"], 4 << 20);
    let batch = [head.as_bytes(), &vec![0; (4 << 20) - 1]].concat();
    let begin = |_| {
        let stream = server.connect();
        stream.set_write_timeout(Some(Duration::from_millis(10))).unwrap();
        send(stream, &batch)
    };
    let mut held = Vec::new();
    for _ in 0..10 {
        held.extend((0..20).map(begin));
        assert_eq!(
            server.batch(&["authorization: Bearer 0123456789abcdef-test"], &crate::claim(1)).status,
            200
        );
        assert!(server.memory_kib() < 200_000_000 / 1024, "{} KiB", server.memory_kib());
    }
}

#[test]
fn a_gateway_with_another_namespaces_token_is_refused_before_its_first_payment() {
    let home = Home::default();
    let file = home.path("tokens");
    std::fs::write(&file, "0123456789abcdef namespace=cards").unwrap();
    let server = home.serve(&["--token-file", file.to_str().unwrap()], &[]);
    for (namespace, status) in [("cards", 200), ("loans", 403)] {
        let gateway = Some(Gateway { namespace: namespace.to_owned(), ..Gateway::default() });
        let heartbeat = BatchRequest { gateway, operations: Vec::new() }.encode_to_vec();
        assert_eq!(
            server.batch(&["authorization: Bearer 0123456789abcdef"], &heartbeat).status,
            status
        );
    }
}
