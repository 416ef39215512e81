//! A run in which the bytes of an input choose each step.
//!
//! The seeds in the corpus depend on the order in which this reads bytes.

use std::collections::VecDeque;
use std::rc::Rc;

use latchkey_recordings::MemoryServer;

use super::settings::Settings;
use super::world::World;
use super::{invariants, server};
use crate::bytes::Bytes;
use crate::envoy::gateway::Gateway;
use crate::envoy::host::{Call, Faults};
use crate::envoy::stream::{Model, pair};
use crate::envoy::upstream::Upstream;

/// More steps find nothing new.
const STEPS_MAX: usize = 400;

/// With this many open streams, a gateway gets no new ones.
const STREAMS_MAX: usize = 24;

/// How many streams a crowd has.
const CROWD: usize = 80;

/// Few keys, so that most requests meet one that is in use. Some are invalid.
const KEYS: [&str; 5] = ["a", "b", "\"c\"", "", "not a key"];

/// Runs the steps in `data`, and checks the invariants.
pub fn run(data: &[u8]) {
    let bytes = &mut Bytes::new(data);
    let settings = Settings::read(bytes);
    let mut world = World::new(settings);
    let mut delayed = VecDeque::new();
    for _ in 0..STEPS_MAX {
        if bytes.is_empty() {
            break;
        }
        let gateway = &mut world.gateways[0];
        match bytes.below(if settings.fleet { 20 } else { 16 }) {
            0..=2 => open(gateway, settings, bytes),
            3 | 4 => more_of_request(gateway, bytes),
            5 | 6 => gateway.wake(),
            7 | 8 => delayed.extend(end_call(gateway, &world.server, bytes)),
            9 | 10 => {
                if let Some(id) = pick(gateway.streams_that(Model::waits_for_upstream), bytes) {
                    gateway.upstream_answers(id, &Upstream::read(bytes), bytes.byte());
                }
            }
            11 => {
                world.advance(20_000 * (1 + u64::from(bytes.byte())));
                world.server.ping();
                world.tick();
            }
            12 => {
                if let Some(id) = pick(gateway.streams_that(|_| true), bytes) {
                    gateway.gone(id, b"downstream_remote_disconnect");
                }
            }
            13 => redirect(gateway, bytes),
            14 => fail(gateway, bytes),
            15 => gateway.replace(),
            // The next steps happen at the other gateway.
            16 | 17 => world.gateways.reverse(),
            18 => {
                if let Some(call) = delayed.pop_front() {
                    server::answer(&world.server, &call);
                }
            }
            _ => gateway.crash(),
        }
    }
    world.come_to_rest();
    invariants::check(&world);
}

fn pick<T>(mut choices: Vec<T>, bytes: &mut Bytes<'_>) -> Option<T> {
    (!choices.is_empty()).then(|| choices.swap_remove(bytes.below(choices.len().min(256))))
}

fn open(gateway: &mut Gateway, settings: Settings, bytes: &mut Bytes<'_>) {
    if gateway.streams.len() >= STREAMS_MAX {
        return;
    }
    let (key, flags) = (KEYS.get(bytes.below(KEYS.len() + 1)).copied(), bytes.byte());
    let flag = |bit: u8| flags >> bit & 1 == 1;
    let path = if flag(0) && flag(1) { "/other" } else { "/payments?a=1" };
    let cluster = (!(flag(3) && flag(4))).then_some("upstream");
    let cluster = if flag(5) && flag(6) { cluster.map(|_| "nowhere") } else { cluster };
    let optional = key.is_none() && settings.passes;
    let is_guarded = path != "/other" && !optional;
    for _ in 0..if settings.crowds { CROWD } else { 1 } {
        let mut model = Model { cluster, is_guarded, ..Model::post(path, key) };
        if flag(2) {
            model.request.push(pair("origin", b"https://127.0.0.2"));
        }
        gateway.open(model, flag(7));
    }
}

fn more_of_request(gateway: &mut Gateway, bytes: &mut Bytes<'_>) {
    let Some(id) = pick(gateway.streams_that(|it| !it.request_is_whole), bytes) else { return };
    let flags = bytes.byte();
    let (end, trailers) = (flags & 1 == 1, flags & 6 == 6);
    if trailers {
        return gateway.end_of_request(id);
    }
    gateway.request_piece(id, bytes.piece(), end);
}

fn redirect(gateway: &mut Gateway, bytes: &mut Bytes<'_>) {
    let sent = gateway.streams_that(|it| it.waits_for_upstream() && it.request_is_whole);
    // The next hop has the same listener, and only the newest one opens streams here.
    if let Some(id) = pick(sent, bytes)
        && gateway.model(id, |model| model.root) == Some(gateway.newest)
    {
        gateway.redirect(id, bytes.flag());
    }
}

/// Ends a call. Returns it if it can still reach the server later.
fn end_call(
    gateway: &mut Gateway,
    server: &MemoryServer,
    bytes: &mut Bytes<'_>,
) -> Option<Rc<Call>> {
    let (token, call) = pick(gateway.calls(), bytes)?;
    if !call.is_to_server() {
        gateway.upstream_answers(token, &Upstream::read(bytes), 0);
        return None;
    }
    let answer = match bytes.below(8) {
        0 => Upstream::local(503, "connection failure", "", false),
        1 => {
            server::answer(server, &call);
            Upstream::timeout()
        }
        2 => Upstream::reset(),
        3 => {
            let mut truncated = server::answer(server, &call);
            truncated.body.pop();
            truncated
        }
        _ => server::answer(server, &call),
    };
    gateway.end_call(token, &answer);
    answer.status.is_none().then_some(call)
}

fn fail(gateway: &Gateway, bytes: &mut Bytes<'_>) {
    let flags = bytes.byte();
    let flag = |bit: u8| flags >> bit & 1 == 1;
    let (dispatch, enqueue, random, buffers) = (flag(0), flag(1), flag(2), flag(3));
    gateway.envoy.faults.set(Faults { dispatch, enqueue, random, buffers });
}
