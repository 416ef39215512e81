//! The calls by which a worker asks services who has sent a request, and the names that it
//! remembers.
//!
//! A stream asks, and the root context calls, because requests share equal calls, and an observed
//! request can end before its answer. What waits for an answer is a [`Waiter`].

use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use latchkey_core::config::Login;
use latchkey_core::request::login::{LoginCall, NoName, read_name};
use rustc_hash::FxHashMap;

use crate::time::Instant;

/// A revoked credential still gets replays for this long.
const REMEMBERED: Duration = Duration::from_mins(1);

/// The most names that a worker remembers. Each takes at most 700 bytes.
const NAMES_MAX: usize = 16_384;

/// No longer name is valid.
const NAME_BYTES_MAX: usize = 512;

/// The most calls that a worker has under way, and the most reports that wait for them.
const WAITING_MAX: usize = 4096;

/// The keyed digest of a whole call, so no client can provoke collisions.
pub(super) type CallId = [u8; 16];

type Answer = Result<String, NoName>;

/// One request's question for one of its rule's settings of `client`.
pub(super) struct Question {
    /// The index of that setting among the rule's clients.
    pub(super) version: usize,
    call: CallId,
    answer: Rc<OnceCell<Answer>>,
}

/// What goes on once its questions have their answers.
#[derive(Clone, Copy)]
pub(super) enum Waiter {
    /// The parked stream with this id.
    Stream(u32),
    /// The parked report with this id, about an observed request that has ended.
    Report(u32),
}

/// A call that the root context has yet to send.
pub(super) struct UnsentCall {
    pub(super) id: CallId,
    pub(super) cluster: String,
    pub(super) headers: Vec<(String, String)>,
}

struct RunningCall {
    field: Vec<String>,
    answer: Rc<OnceCell<Answer>>,
    waiters: Vec<Waiter>,
}

#[derive(Default)]
pub(super) struct Logins(RefCell<State>);

#[derive(Default)]
struct State {
    names: FxHashMap<CallId, Rc<OnceCell<Answer>>>,
    /// When each name expires, the earliest first.
    expiries: VecDeque<(Instant, CallId)>,
    running: FxHashMap<CallId, RunningCall>,
    unsent: VecDeque<UnsentCall>,
    ready: VecDeque<Waiter>,
    /// How many of the waiters are reports.
    reports: usize,
}

// === impl Question ===

impl Question {
    /// A question that needs no call.
    pub(super) fn refused(version: usize, why: NoName) -> Self {
        Self { version, call: CallId::default(), answer: Rc::new(OnceCell::from(Err(why))) }
    }

    pub(super) fn answer(&self) -> Option<&Answer> {
        self.answer.get()
    }
}

/// The call of the first question that has no answer yet.
pub(super) fn open_call(questions: &[Question]) -> Option<CallId> {
    questions.iter().find(|question| question.answer().is_none()).map(|question| question.call)
}

// === impl Logins ===

impl Logins {
    /// Answers from memory, joins an equal call, or else queues `call`, whose digest is `id`.
    pub(super) fn ask(
        &self,
        version: usize,
        login: &Login,
        call: &LoginCall<'_>,
        id: CallId,
        now: Instant,
    ) -> Question {
        let overloaded = || Question::refused(version, NoName::Failed(None));
        let Ok(mut state) = self.0.try_borrow_mut() else { return overloaded() };
        state.forget_names(now);

        let running = state.running.get(&id).map(|running| &running.answer);
        if let Some(answer) = state.names.get(&id).or(running) {
            return Question { version, call: id, answer: Rc::clone(answer) };
        }
        if state.running.len() >= WAITING_MAX {
            return overloaded();
        }

        let headers = call.headers.iter().map(|&(name, value)| (name.into(), value.into()));
        let cluster = call.cluster.to_owned();
        state.unsent.push_back(UnsentCall { id, cluster, headers: headers.collect() });

        let answer = Rc::default();
        let field = login.field.clone();
        let running = RunningCall { field, answer: Rc::clone(&answer), waiters: Vec::new() };
        state.running.insert(id, running);
        Question { version, call: id, answer }
    }

    /// Lets `waiter` go on after the call `id`. Returns false if too many reports wait.
    pub(super) fn wait(&self, id: CallId, waiter: Waiter) -> bool {
        let Ok(mut state) = self.0.try_borrow_mut() else { return false };
        let State { running, reports, .. } = &mut *state;
        let Some(call) = running.get_mut(&id) else { return false };
        if let Waiter::Report(_) = waiter {
            if *reports >= WAITING_MAX {
                return false;
            }
            *reports = reports.saturating_add(1);
        }
        call.waiters.push(waiter);
        true
    }

    /// The call `id` has ended. Only a name is remembered, and no failure.
    pub(super) fn end_call(&self, id: CallId, status: Option<u16>, body: &[u8], now: Instant) {
        let Ok(mut state) = self.0.try_borrow_mut() else { return };
        let Some(RunningCall { field, answer, waiters }) = state.running.remove(&id) else {
            return;
        };

        let name = answer.get_or_init(|| read_name(&field, status, body));
        if name.as_ref().is_ok_and(|name| name.len() <= NAME_BYTES_MAX) {
            state.names.insert(id, Rc::clone(&answer));
            state.expiries.push_back((now.plus(REMEMBERED), id));
            state.forget_names(now);
        }
        state.ready.extend(waiters);
    }

    pub(super) fn next_unsent(&self) -> Option<UnsentCall> {
        self.0.try_borrow_mut().ok()?.unsent.pop_front()
    }

    pub(super) fn next_ready(&self) -> Option<Waiter> {
        let mut state = self.0.try_borrow_mut().ok()?;
        let waiter = state.ready.pop_front()?;
        if let Waiter::Report(_) = waiter {
            state.reports = state.reports.saturating_sub(1);
        }
        Some(waiter)
    }

    /// Whether the root context has a call to send, or a waiter to go on with.
    pub(super) fn has_work(&self) -> bool {
        self.0.try_borrow().is_ok_and(|state| !state.unsent.is_empty() || !state.ready.is_empty())
    }

    pub(super) fn has_reports(&self) -> bool {
        self.0.try_borrow().is_ok_and(|state| state.reports > 0)
    }
}

impl State {
    /// Drops the names that have expired, and the oldest ones above the limit.
    fn forget_names(&mut self, now: Instant) {
        while let Some(&(expires_at, id)) = self.expiries.front()
            && (expires_at <= now || self.expiries.len() > NAMES_MAX)
        {
            self.expiries.pop_front();
            self.names.remove(&id);
        }
    }
}
