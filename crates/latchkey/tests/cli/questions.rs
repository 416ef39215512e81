//! A server that asks a service: `status`, `keys ask`, and answers that are as large as they may be.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, RwLock};
use std::thread;

use latchkey_harness::wait::eventually;
use serde_json::Value;

use crate::world::{World, identity};

/// Just below the limit of an answer.
const ANSWER_BYTES: usize = 4_190_000;

/// Starts a service whose answers have the members that `members` returns, and returns its URL.
fn start_service(members: impl Fn() -> Arc<str> + Send + Sync + 'static) -> String {
    let (listener, members) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(members));
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let members = Arc::clone(&members);
            thread::spawn(move || answer(&stream, &*members));
        }
    });
    url
}

fn answer(mut stream: &TcpStream, members: &dyn Fn() -> Arc<str>) -> std::io::Result<()> {
    let (mut reader, mut length) = (BufReader::new(stream), 0);
    for line in reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
        length = line.strip_prefix("content-length: ").map_or(length, |it| it.parse().unwrap());
    }
    let question: Value = serde_json::from_reader(reader.take(length))?;
    let (key, fence) = (&question["data"]["key"], &question["data"]["fence"]);
    let members = members();
    write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n")?;
    write!(stream, r#"{{"key":{key},"fence":{fence},{members}}}"#)
}

#[test]
fn status_says_by_its_exit_code_whether_you_must_act_and_a_key_can_be_asked_about_again() {
    let is_repaired = Arc::new(AtomicBool::new(false));
    let was_repaired = Arc::clone(&is_repaired);
    let url = start_service(move || {
        let status = if was_repaired.load(Ordering::SeqCst) { 201 } else { 1 };
        format!(r#""answer":"done","response":{{"status":{status}}}"#).into()
    });
    let flag = format!("--ask=payments={url}");
    let mut world = World::start_with(&[&flag]);
    world.hold_to_ask("payments", "order-1");
    // With `--only admin`, a server misses no gateway.
    let only_admin = world.home.serve(&["--only", "admin", &flag], &[]);
    let _both = std::mem::replace(&mut world.server, only_admin);

    let status = eventually("the key is left to a person", || {
        Some(world.run(&["status"])).filter(|it| it.out.contains("1 stuck key needs a decision"))
    });
    status.code(1);
    assert_eq!(
        world.run(&["status", "--json"]).code(1).json()["findings"][0]["kind"],
        "stuck_keys"
    );

    is_repaired.store(true, Ordering::SeqCst);
    let asked = world.run(&["keys", "ask", "--rule", "payments"]).ok();
    assert_eq!(asked.out, "Asking the service about 1 key now.\n");
    eventually("all is clear", || {
        Some(world.run(&["status"])).filter(|it| it.out.starts_with("No problem seen"))
    })
    .ok();
    let asked = world.run(&["keys", "ask", &identity("order-1")]).code(1);
    assert!(asked.out.contains("outcome is not unknown"), "{asked:?}");
}

/// Members that fill an answer in ways that cost a careless reader much more than their bytes.
fn large_members() -> Vec<Arc<str>> {
    let fill = |part: &str| part.repeat(ANSWER_BYTES / part.len());
    let (working, done) =
        (r#""answer":"still_working""#, r#""answer":"done","response":{"status":201"#);
    let depth = ANSWER_BYTES / 2;
    let names: Vec<_> = (0..ANSWER_BYTES / 10).map(|number| format!(r#""{number:x}":0"#)).collect();
    let shapes = [
        format!(r#"{working},"rows":[{}0]"#, fill(r#"{"a":0},"#)),
        format!("{working},{}", names.join(",")),
        format!(r#"{working},"detail":{}{}"#, "[".repeat(depth), "]".repeat(depth)),
        format!(r#"{working},"detail":"{}""#, fill(r"\n")),
        format!(r#"{working},"{}":1"#, fill("n")),
        format!(r#""answer":"{}""#, fill("x")),
        format!(r#"{done},"headers":{{"a":[{}""]}}}}"#, fill(r#""","#)),
        format!(r#"{done},"headers":{{"a":"{}"}}}}"#, fill("v")),
        format!(r#"{done},"body":"{}"}}"#, fill("x")),
        format!(r#"{done},"body_base64":"{}"}}"#, fill("////")),
        format!(r#"{done},"body":"{}"}}"#, "x".repeat(1_000_000)),
    ];
    shapes.into_iter().map(Arc::from).collect()
}

/// Lets the server have 512 MiB of data, as the chart does.
fn limit_memory(command: &mut Command) {
    let mut limited = Command::new("sh");
    limited.args(["-c", r#"ulimit -d 524288; exec "$0" "$@""#]).arg(command.get_program());
    limited.args(command.get_args()).envs(command.get_envs().filter_map(|(k, v)| Some((k, v?))));
    *command = limited;
    command.stdin(Stdio::null()).stdout(Stdio::piped());
}

#[test]
#[cfg(target_os = "linux")]
fn the_largest_answers_to_as_many_questions_as_are_asked_at_once_fit_into_512_mib() {
    const RULES: [&str; 2] = ["payments", "refunds"];
    const AT_ONCE: usize = 32;

    let (shapes, gate) = (large_members(), Arc::new(RwLock::new(())));
    let (questions, closed_gate) = (Arc::new(AtomicUsize::new(0)), gate.write().unwrap());
    let (counted, waiting) = (Arc::clone(&questions), Arc::clone(&gate));
    let url = start_service(move || {
        let number = counted.fetch_add(1, Ordering::SeqCst);
        drop(waiting.read());
        Arc::clone(&shapes[number % shapes.len()])
    });
    let flags = RULES.map(|rule| format!("--ask={rule}={url}/{rule}"));
    let world = World::start_changed(&[&flags[0], &flags[1]], limit_memory);
    let keys: Vec<_> = (0..RULES.len() * AT_ONCE).map(|number| format!("order-{number}")).collect();
    for (key, rule) in keys.iter().zip(RULES.iter().cycle()) {
        world.hold_to_ask(rule, key);
    }
    eventually("all are asked", || (questions.load(Ordering::SeqCst) >= keys.len()).then_some(()));
    drop(closed_gate);

    for key in &keys {
        eventually("the question has ended", || {
            world.json(&["keys", "show", key])["questions"]["answers"].get(0).map(drop)
        });
    }
    world.complete("a-new-payment");
}

#[test]
#[cfg(target_os = "linux")]
fn an_open_question_takes_no_thread() {
    /// With more, the test would need more than the usual limit of 1,024 open files.
    const RULES: usize = 8;
    const AT_ONCE: usize = 32;
    /// For reading the store, looking up the host, and loading certificates.
    const MORE_THREADS_MAX: usize = 8;

    let (questions, gate) = (Arc::new(AtomicUsize::new(0)), Arc::new(RwLock::new(())));
    let (counted, waiting, _closed) = (Arc::clone(&questions), Arc::clone(&gate), gate.write());
    let url = start_service(move || {
        counted.fetch_add(1, Ordering::SeqCst);
        drop(waiting.read());
        r#""answer":"still_working""#.into()
    });
    let url = url.replace("127.0.0.1", "localhost");
    let flags: Vec<_> = (0..RULES).map(|rule| format!("--ask=rule-{rule}={url}/{rule}")).collect();
    let mut world = World::start();
    for number in 0..RULES * AT_ONCE {
        world.hold_to_ask(&format!("rule-{}", number % RULES), &format!("order-{number}"));
    }
    let threads = |pid| std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().count();
    let without_questions = threads(world.server.pid());
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let _first = std::mem::replace(&mut world.server, world.home.serve(&flags, &[]));
    eventually("all are asked", || {
        let threads = threads(world.server.pid());
        assert!(threads <= without_questions + MORE_THREADS_MAX, "{threads} threads");
        (questions.load(Ordering::SeqCst) >= RULES * AT_ONCE).then_some(())
    });
}
