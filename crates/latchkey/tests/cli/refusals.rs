//! Commands that fail: their exit codes and their advice.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};

use latchkey_harness::latchkey::Server;
use serde_json::json;

use crate::world::{World, home, identity};

#[test]
fn without_a_terminal_a_change_needs_a_reason_and_a_yes() {
    let world = World::start();
    world.hold("order-17");
    let identity = identity("order-17");
    for (given, missing) in [
        (&[][..], "--reason and --yes"),
        (&["--reason", "why"], "Pass --yes"),
        (&["--yes"], "Pass --reason"),
        (&["--yes", "--reason", " "], "1 to 500 characters"),
    ] {
        let line = [&["keys", "release", &identity][..], given].concat();
        let told = world.run_as(&world.operator, &line, "y\ny\n").code(2);
        assert!(told.err.contains(missing), "{given:?}: {told:?}");
    }
    assert_eq!(world.json(&["keys", "show", &identity])["state"], "held");
}

#[test]
fn missing_rights_get_advice() {
    let world = World::start();
    let viewer = world.home.token("vic", "viewer");
    world.hold("order-17");
    let identity = identity("order-17");
    world.run_as(&viewer, &["keys", "list"], "").ok();
    let release = ["keys", "release", &identity, "--reason", "why", "--yes", "--json"];
    let told = world.run_as(&viewer, &release, "").code(2);
    assert!(told.err.contains("--role operator"), "{told:?}");
    assert!(!told.err.contains("Needs decision"), "a viewer got a preview: {told:?}");
    assert_eq!(told.json()["code"], "forbidden");
    let told = world.run_as("lk_none", &["keys", "list"], "").code(2);
    assert!(told.err.contains("401 unauthenticated"), "{told:?}");
    assert!(told.err.contains("`latchkey token create`"), "{told:?}");
    let told = world.run(&["keys", "list", "--limit", "10001"]).code(2);
    assert!(told.err.contains("400 bad-request"), "{told:?}");
    assert!(told.out.is_empty(), "{told:?}");
}

#[test]
fn a_token_is_required_and_can_come_from_a_file() {
    let world = World::start();
    let file = world.home.path("token");
    std::fs::write(&file, format!("{}\n", world.operator)).unwrap();
    let url = world.server.url();
    let line = ["me", "--server", &url, "--token-file", file.to_str().unwrap()];
    world.home.run(&line, &[]).ok();
    let told = world.home.run(&["me", "--server", &url], &[]).code(2);
    assert!(told.err.contains("No token."), "{told:?}");
    assert!(told.err.contains("LATCHKEY_ADMIN_TOKEN"), "{told:?}");
}

#[test]
fn a_base_path_belongs_to_the_server() {
    let world = World::start_with(&["--admin-base-path", "/latchkey"]);
    let token = [("LATCHKEY_ADMIN_TOKEN", &*world.operator)];
    let with = format!("{}/latchkey/", world.server.url());
    world.home.run(&["keys", "list", "--server", &with], &token).ok();
    let told = world.run(&["keys", "list"]).code(2);
    assert!(told.err.contains("admin_base_path"), "{told:?}");
}

#[test]
fn an_unreachable_server_and_a_wrong_one_get_different_errors() {
    let world = World::start();
    let token = [("LATCHKEY_ADMIN_TOKEN", &*world.operator)];
    let told = world.home.run(&["me", "--server", "http://127.0.0.1:1"], &token).code(3);
    assert!(told.err.contains("cannot be reached"), "{told:?}");
    assert!(told.err.contains("LATCHKEY_SERVER"), "{told:?}");
    let state = format!("http://{}", world.server.address);
    let told = world.home.run(&["me", "--server", &state], &token).code(2);
    assert!(told.err.contains("is not the admin API"), "{told:?}");
    assert!(!told.err.contains(&world.operator));
}

#[test]
fn over_https_the_token_only_goes_to_a_trusted_server() {
    let home = home();
    let path = |name| home.path(name).to_str().unwrap().to_owned();
    let (certificate, key) = (path("cert.pem"), path("key.pem"));
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(&certificate, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let token = home.token("anna", "operator");
    let server = home.serve(&["--tls-cert-file", &certificate, "--tls-key-file", &key], &[]);
    let url = server.url().replace("http://", "https://");
    let variables = [("LATCHKEY_ADMIN_TOKEN", &*token), ("LATCHKEY_SERVER", &url)];

    let told = home.run(&["me"], &variables).code(2);
    assert!(told.err.contains("is not trusted") && told.err.contains("--ca-file"), "{told:?}");
    let told = home.run(&["me", "--ca-file", &key], &variables).code(2);
    assert!(told.err.contains("no PEM certificate"), "{told:?}");
    home.run(&["me", "--ca-file", &certificate], &variables).ok();
    home.run(&["me"], &[&variables[..], &[("LATCHKEY_CA_FILE", &certificate)]].concat()).ok();

    let another_name = url.replace("127.0.0.1", "localhost");
    let flags = ["me", "--ca-file", &certificate, "--server", &another_name];
    let told = home.run(&flags, &variables).code(2);
    assert!(told.err.contains("not valid for name"), "{told:?}");
}

#[test]
fn a_redirect_is_not_followed() {
    let elsewhere = TcpListener::bind("127.0.0.1:0").unwrap();
    elsewhere.set_nonblocking(true).unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", server.local_addr().unwrap());
    let location = format!("http://{}/", elsewhere.local_addr().unwrap());
    let answering = std::thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        let mut request = [0; 4096];
        let _ = stream.read(&mut request).unwrap();
        let head = "HTTP/1.1 307 Elsewhere\r\nconnection: close\r\ncontent-length: 0\r\n";
        stream.write_all(format!("{head}location: {location}\r\n\r\n").as_bytes()).unwrap();
    });
    let variables = [("LATCHKEY_ADMIN_TOKEN", "lk_1"), ("LATCHKEY_SERVER", &*url)];
    let told = home().run(&["me"], &variables).code(2);
    answering.join().unwrap();
    assert!(told.err.contains("is not the admin API"), "{told:?}");
    assert!(told.err.contains("status 307"), "{told:?}");
    assert!(elsewhere.accept().is_err(), "nobody came");
}

/// A proxy that passes reads on to `server`, and gives `response` to a change.
fn proxy(server: &Server, response: String) -> String {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", proxy.local_addr().unwrap());
    let admin = server.admin;
    std::thread::spawn(move || {
        for stream in proxy.incoming() {
            let mut stream = stream.unwrap();
            let mut request = vec![0; 16 << 10];
            let length = stream.read(&mut request).unwrap();
            let mut request = String::from_utf8(request[..length].to_vec()).unwrap();
            if request.starts_with("POST /api/v1/keys/find") {
                // A search only reads. Its JSON body may arrive after the head.
                while !request.ends_with('}') {
                    let mut byte = [0];
                    stream.read_exact(&mut byte).unwrap();
                    request.push(char::from(byte[0]));
                }
            } else if request.starts_with("POST ") {
                stream.write_all(response.as_bytes()).unwrap();
                // The body may arrive after the head. Closing with unread bytes would reset the connection.
                let _closed = stream.shutdown(Shutdown::Write);
                let _drained = std::io::copy(&mut stream, &mut std::io::sink());
                return;
            }
            let mut server = TcpStream::connect(admin).unwrap();
            let once = request.replace("\r\n\r\n", "\r\nconnection: close\r\n\r\n");
            server.write_all(once.as_bytes()).unwrap();
            std::io::copy(&mut server, &mut stream).unwrap();
        }
    });
    url
}

#[test]
fn a_change_with_an_unknown_result_has_an_exit_code_of_its_own() {
    let world = World::start();
    world.hold("order-17");
    let identity = identity("order-17");
    let detail = "We don't know whether the key was changed.";
    let unknown =
        json!({ "identity": identity, "outcome": "unknown", "detail": detail, "key": null });
    let one = json!({ "results": [unknown] }).to_string();
    let two = json!({ "results": [unknown, unknown] }).to_string();
    world.hold("order-18");
    let another = crate::world::identity("order-18");
    for (keys, body) in [(1, one), (2, two), (1, String::new())] {
        let length = body.len();
        let head = format!("HTTP/1.1 504 Gateway Timeout\r\ncontent-length: {length}\r\n");
        let response = format!("{head}content-type: application/json\r\n\r\n{body}");
        let no_response = body.is_empty();
        let url = proxy(&world.server, if no_response { body } else { response });
        let variables = [("LATCHKEY_SERVER", &*url), ("LATCHKEY_ADMIN_TOKEN", &*world.operator)];
        let release = ["keys", "release", "--reason", "why", "--yes", &identity, &another];
        let told = world.home.run(&release[..5 + keys], &variables).code(4);
        assert!((told.out.clone() + &told.err).contains("We don't know whether"), "{told:?}");
        assert!(told.err.contains("`latchkey keys show`"), "{told:?}");
    }
}

#[test]
fn a_proxy_of_the_environment_does_not_get_the_token() {
    let world = World::start();
    let url = world.server.url();
    let variables = [
        ("LATCHKEY_ADMIN_TOKEN", &*world.operator),
        ("LATCHKEY_SERVER", &*url),
        ("http_proxy", "http://127.0.0.1:1"),
        ("ALL_PROXY", "http://127.0.0.1:1"),
    ];
    world.home.run(&["me"], &variables).ok();
}

#[test]
fn wrong_arguments_are_usage_errors() {
    let home = home();
    for line in [&["keys", "show"][..], &["keys", "release", "--cause", "x"], &["token", "create"]]
    {
        home.run(line, &[]).code(2);
    }
    let help = home.run(&["keys", "release", "--help"], &[]).ok().out;
    assert!(help.contains("Exit codes:"), "{help}");
}

#[test]
fn the_wrong_kind_of_configuration_is_sent_to_its_command() {
    let home = home();
    for (command, file, text, advice) in [
        ("serve", "rules.json", r#"{"rules": []}"#, "`latchkey envoy-config`"),
        ("envoy-config", "server.toml", "log = 'info'", "`latchkey serve --config`"),
    ] {
        let path = home.path(file);
        std::fs::write(&path, text).unwrap();
        let told = home.run(&[command, "--config", path.to_str().unwrap()], &[]).code(2);
        assert!(told.err.contains(advice), "{told:?}");
    }
}

#[test]
fn the_help_has_the_servers_settings_in_groups_and_offers_no_empty_list() {
    let home = home();
    let help = home.run(&["serve", "-h"], &[]).ok().out;
    let (ungrouped, _) = help.split_once("\nStore:\n      --").unwrap();
    let is_flag = |line: &&str| line.starts_with("      --");
    assert_eq!(ungrouped.lines().filter(is_flag).count(), 1, "only --config: {ungrouped}");
    let help = home.run(&["keys", "list", "--help"], &[]).ok().out;
    assert!(help.contains("exhausted, held]"), "{help}");
}

#[test]
fn a_change_that_cannot_be_made_is_refused_before_anybody_is_asked() {
    let world = World::start();
    world.hold_after("doubted", 504);
    world.claim("running");
    for (command, remedy) in [
        ("release doubted", "--despite still_working"),
        ("release doubted --reason checked", "--despite still_working"),
        ("release --rule payments", "--despite still_working"),
        ("resolve doubted --status 402", "--despite still_working"),
        ("release running", "use --force"),
        ("delete doubted", "Release or resolve it first"),
    ] {
        let arguments: Vec<_> = ["keys"].into_iter().chain(command.split(' ')).collect();
        let shown = world.shown_at_terminal(&arguments);
        let has_asked = shown.contains("Reason, for") || shown.contains("Continue?");
        assert!(shown.contains(remedy) && !has_asked, "{command}: {shown}");
    }
}

#[test]
fn only_a_previewed_selection_is_released_despite_still_working_and_despite_no_other_doubt() {
    let world = World::start();
    for key in ["a", "b"] {
        world.hold_after(key, 504);
    }
    let release = |doubt: &str, more: &[&str]| {
        let command = ["keys", "release", "--rule", "payments", "--despite", doubt];
        world.run(&[&command[..], &["--reason", "the process was killed"], more].concat())
    };
    let preview = release("still-working", &["--dry-run"]).ok().err;
    let (_, digest) = preview.trim().rsplit_once("--despite still-working --previewed ").unwrap();
    let previewed = ["--yes", "--previewed", digest];

    release("still-working", &["--yes"]).code(2);
    release("still-working,other-key-open", &previewed).code(2);
    assert_eq!(release("still-working", &previewed).ok().out.matches("released").count(), 2);
    assert!(world.json(&["audit"]).to_string().contains("still_working"));
}
