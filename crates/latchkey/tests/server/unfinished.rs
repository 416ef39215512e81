//! Anonymous clients that begin requests to the admin port and never finish them.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use latchkey_harness::latchkey::Home;
use latchkey_harness::latchkey::http::{answer, connect};

use crate::output::claims;

/// Connections of each kind. Beyond 128 strangers, the server closes the oldest.
const REQUESTS: usize = 40;

/// The memory limit for all of them, in KiB. They send much more.
const GROWTH_MAX_KIB: u64 = 64 << 10;

fn begin(stream: &mut TcpStream, length: usize, sent: usize) {
    let head = format!(
        "POST /api/v1/session HTTP/1.1\r\nhost: localhost\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).unwrap();
    // The server may have closed the connection.
    let _ = stream.write_all(&vec![b' '; sent]);
}

#[test]
fn unfinished_requests_to_the_admin_port_take_little_memory_and_end_in_time() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let before = server.memory_kib();
    let (mut heads, mut large, mut slow) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..REQUESTS {
        let [mut head, mut large_body, mut slow_body] =
            [(); 3].map(|()| connect(server.admin).unwrap());
        head.write_all(b"GET /api/v1/me HTTP/1.1\r\n").unwrap();
        begin(&mut large_body, 4 << 20, (4 << 20) - 1);
        begin(&mut slow_body, 4 << 10, (4 << 10) - 1);
        heads.push(head);
        large.push(large_body);
        slow.push(slow_body);
        claims(&server);
    }
    let growth = server.memory_kib().saturating_sub(before);
    assert!(growth < GROWTH_MAX_KIB, "{growth} KiB more than the {before} KiB before");
    for stream in slow {
        let answer = answer(stream);
        assert_eq!(answer.status, 408, "{answer:?}");
        assert!(answer.text().contains("request-timeout"), "{answer:?}");
    }
    for mut stream in heads {
        assert_eq!(stream.read(&mut [0]).unwrap(), 0, "closed without an answer");
    }
    claims(&server);
}

#[test]
fn a_sign_in_that_is_too_long_is_rejected_before_its_body_arrives() {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let mut stream = connect(server.admin).unwrap();
    begin(&mut stream, (4 << 10) + 1, 0);
    let answer = answer(stream);
    assert_eq!(answer.status, 413, "{answer:?}");
    assert!(answer.text().contains("too-large"), "{answer:?}");
}
