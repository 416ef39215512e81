//! Logs and messages that cannot be written: the log shipper has gone, or the disk is full.

use std::fs::File;
use std::process::Stdio;

use latchkey_core::operation::Reply;
use latchkey_core::wire;
use latchkey_harness::latchkey::http::get;
use latchkey_harness::latchkey::{Home, Server};
use latchkey_harness::wait::eventually;
use rustix::process::Signal;
use serde_json::Value;

use crate::{claim, result};

/// Outputs that refuse every write.
fn broken() -> [Stdio; 2] {
    let (reader, closed_pipe) = std::io::pipe().unwrap();
    drop(reader);
    let full_disk = File::options().write(true).open("/dev/full").unwrap();
    [closed_pipe.into(), full_disk.into()]
}

/// Claims a key through the state endpoint.
pub(crate) fn claims(server: &Server) {
    let claimed = result(&server.batch(&[], &claim(1)));
    assert!(matches!(claimed, wire::OperationResult::Reply(Reply::Claimed(_))), "{claimed:?}");
}

#[test]
fn a_server_that_cannot_write_its_log_survives_an_outage_of_its_store() {
    for broken in broken() {
        let home = Home::default();
        let mut redis = home.start_redis();
        let store = home.redis_url();
        let server = home.start_redirected(&[], &[("LATCHKEY_STORE", &store)], |command| {
            command.stderr(broken);
        });
        let server = server.serving();
        claims(&server);
        // It logs both changes.
        redis.kill();
        eventually("it is not ready", || (server.get("/readyz").status == 503).then_some(()));
        let _redis = home.start_redis();
        eventually("it is ready", || (server.get("/readyz").status == 200).then_some(()));
        claims(&server);
        server.signal(Signal::TERM);
        let ended = server.ended();
        assert!(ended.status.success(), "{ended:?}");
    }
}

#[test]
fn a_misspelt_variable_is_logged_without_its_value() {
    let known =
        [("LATCHKEY_LOG", "info"), ("LATCHKEY_SERVER", "a"), ("LATCHKEY_DB_SERVICE_HOST", "a")];
    let home = Home::default();
    let server = home.serve(&[], &[&known[..], &[("LATCHKEY_GATEWAY_CA_FLIE", "hidden")]].concat());
    let log = server.stop().log;
    let warnings: Vec<_> = log.lines().filter(|it| it.contains("unknown variable")).collect();
    assert!(matches!(warnings[..], [it] if it.contains("LATCHKEY_GATEWAY_CA_FLIE")), "{log}");
    assert!(!log.contains("hidden"), "{log}");
}

#[test]
fn a_server_whose_log_is_not_read_goes_on() {
    let home = Home::default();
    let (_hangs, log) = std::io::pipe().unwrap();
    let server = home.start_redirected(&["--log", "debug"], &[], |command| {
        command.stderr(log);
    });
    let server = server.serving();
    // Each of them logs a line, and a pipe has room for a few hundred.
    for _ in 0..1_000 {
        assert_eq!(get(server.admin, "/nowhere").status, 421);
    }
    claims(&server);
    server.signal(Signal::TERM);
    let ended = server.ended();
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn a_server_that_cannot_print_its_address_still_serves() {
    for broken in broken() {
        let home = Home::default();
        let mut server = home.start_redirected(&["--log-format", "json"], &[], |command| {
            command.stdout(broken);
        });
        server.address = eventually("it logs its address", || {
            let log = server.log();
            let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let line = lines.find(|line| line["message"] == "state endpoint")?;
            line["address"].as_str()?.parse().ok()
        });
        claims(&server);
    }
}

/// What a server with JSON logs writes to the file of its standard output, up to the sign-in link.
fn output(flags: &[&str], has_logs_too: bool) -> String {
    let home = Home::default();
    let path = home.path("stdout");
    let flags = [&["--log-format", "json"], flags].concat();
    let _server = home.start_redirected(&flags, &[], |command| {
        let file = File::create(&path).unwrap();
        if has_logs_too {
            command.stderr(file.try_clone().unwrap());
        }
        command.stdout(file);
    });
    eventually("it prints the link", || {
        std::fs::read_to_string(&path)
            .ok()
            .filter(|it| it.contains("sign in") && it.ends_with('\n'))
    })
}

#[test]
fn with_json_logs_a_script_reads_the_url_from_the_first_line() {
    let text = output(&[], false);
    let first_line = text.lines().next().unwrap();
    let address = first_line.strip_prefix("latchkey: state endpoint on http://").expect(first_line);
    address.parse::<std::net::SocketAddr>().unwrap();
}

#[test]
fn standard_output_is_json_among_json_logs_or_on_request() {
    for text in [output(&[], true), output(&["--output-format", "json"], false)] {
        for line in text.lines() {
            assert!(serde_json::from_str::<Value>(line).unwrap()["message"].is_string(), "{line}");
        }
    }
    let text = output(&["--output-format", "text"], true);
    assert!(text.lines().any(|line| line.starts_with("latchkey: state endpoint on ")), "{text}");
}

#[test]
fn a_server_that_cannot_print_its_error_keeps_its_exit_code() {
    for broken in broken() {
        let flags = ["--store", "mysql://127.0.0.1/"];
        let home = Home::default();
        let server = home.start_redirected(&flags, &[], |command| {
            command.stderr(broken);
        });
        assert_eq!(server.ended().status.code(), Some(2));
    }
}
