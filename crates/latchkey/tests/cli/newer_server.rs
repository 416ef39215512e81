//! A newer server sends values that this command line does not know.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

use crate::WHY;
use crate::world::{World, identity};

/// Starts a proxy that replaces the value `known` in responses, and returns its URL. `newer` has the same length.
fn start_proxy(world: &World, known: &str, newer: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = world.server.url().replace("http://", "");
    let [known, newer] = [known, newer].map(|value| format!(":\"{value}\""));
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut server = TcpStream::connect(server.trim_end_matches('/')).unwrap();
            // With this header after the request line, the response ends with its connection.
            let mut byte = [0];
            while byte != *b"\n" {
                client.read_exact(&mut byte).and_then(|()| server.write_all(&byte)).unwrap();
            }
            server.write_all(b"connection: close\r\n").unwrap();
            thread::scope(|scope| {
                scope.spawn(|| std::io::copy(&mut &client, &mut &server));
                let response = std::io::read_to_string(&server).unwrap();
                (&client).write_all(response.replace(&known, &newer).as_bytes()).unwrap();
                let _closed = client.shutdown(Shutdown::Both);
            });
        }
    });
    url
}

#[test]
fn an_unknown_value_is_shown_as_text() {
    let (world, key) = (World::start(), identity("order-17"));
    world.hold_after("order-17", 503);
    for (command, known, newer, shown) in [
        (&["keys", "list"][..], "unknown", "doubted", "doubted"),
        (&["keys", "list", "--wide"], "error_status", "broken_cable", "broken_cable"),
        (&["keys", "show", &key], "held", "iced", "Upgrade the command line"),
        (&["keys", "show", &key], "claimed", "granted", "granted"),
        (&["keys", "show", &key], "still_working", "bank_holidays", "bank_holidays"),
        (&["audit"], "create_token", "rotate_token", "rotate_token"),
        (&["audit"], "create_token", "\\u001b[2Jabc", "unreadable"),
    ] {
        let server = start_proxy(&world, known, newer);
        let printed = world.run(&[command, &["--server", &server]].concat()).ok();
        assert!(printed.out.contains(shown), "{printed:?}");
    }
}

#[test]
fn an_unknown_outcome_of_a_change_is_neither_a_success_nor_a_failure() {
    let (world, key) = (World::start(), identity("order-17"));
    world.hold("order-17");
    for (command, known, newer) in [("keep", "kept", "iced"), ("release", "released", "deferred")] {
        let server = start_proxy(&world, known, newer);
        let line = [&["keys", command, &key, "--server", &server][..], &WHY].concat();
        let printed = world.run(&line).code(4);
        assert!(printed.out.contains(newer), "{printed:?}");
    }
}
