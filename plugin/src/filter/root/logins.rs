//! Sends the calls that ask services who has sent a request, and goes on with what has waited for
//! their answers.

use latchkey_core::request::login::ANSWER_BYTES_MAX;

use super::Running;
use crate::filter::host::{Buffer, Map, read_buffer, split_response};
use crate::filter::logins::{CallId, UnsentCall, Waiter};
use crate::filter::stream::Stream;
use crate::request::value;

const TIMEOUT_MS: u32 = 5_000;

/// How many calls, and how many waiters, one callback takes on. Each waiter hashes its body.
const STEPS_PER_CALLBACK: usize = 16;

impl Running {
    pub(super) fn run_logins(&mut self) {
        if !self.shared.logins.has_work() {
            return;
        }

        for _ in 0..STEPS_PER_CALLBACK {
            if let Some(call) = self.shared.logins.next_unsent() {
                self.call_login(&call);
            }
            match self.shared.logins.next_ready() {
                Some(Waiter::Stream(id)) if self.host.set_effective_context(id) => {
                    Stream::submit_parked(&self.parked, id);
                    self.host.set_effective_context(self.id);
                }
                Some(Waiter::Report(id)) => {
                    if let Some(ended) = self.parked.take_report(id) {
                        ended.report(&self.shared, &self.parked, self.host.as_ref());
                    }
                }
                Some(Waiter::Stream(_)) | None => {}
            }
        }
    }

    fn call_login(&mut self, UnsentCall { id, cluster, headers }: &UnsentCall) {
        let lines: Vec<_> = headers.iter().map(|(name, text)| (name, value::bytes(text))).collect();
        let headers = lines.iter().map(|(name, value)| (name.as_str(), value.as_ref()));
        match self.host.call(cluster, headers.collect(), &[], TIMEOUT_MS) {
            Some(token) => {
                self.login_calls.insert(token, *id);
            }
            None => self.shared.logins.end_call(*id, None, &[], self.host.now()),
        }
    }

    /// A call that was reset has no headers. A body that is too large or cut short counts as no
    /// response.
    pub(super) fn on_login_response(&mut self, id: CallId, header_count: usize, body_size: usize) {
        let host = self.host.as_ref();
        let pairs = if header_count == 0 { Vec::new() } else { host.map(Map::CallHeaders) };
        let body = read_buffer(host, Buffer::CallBody, body_size.min(ANSWER_BYTES_MAX));
        let (status, _) = split_response(pairs);

        let status = status.filter(|_| body.len() == body_size);
        self.shared.logins.end_call(id, status, &body, host.now());
        self.run_engine([]);
    }
}
