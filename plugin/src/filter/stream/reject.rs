//! Rejects a request with an error before its key is claimed.

use latchkey_core::config::{ResponseRule, Rule};
use latchkey_core::http::problem::Problem;

use super::{Stream, StreamState};
use crate::engine::Input;
use crate::filter::host::Turn;
use crate::filter::shared::Shared;
use crate::filter::{access_log, reply};
use crate::metric::Metric;
use crate::responses::{self, HttpResponse};

impl Stream {
    /// Sends `problem` to the client in the error format of `rule`, and counts the rejection.
    /// Returns `Pause`, so that the request does not go upstream.
    pub(super) fn reject(&mut self, problem: &Problem, rule: Option<&Rule>) -> Turn {
        if let Some(shared) = &self.shared {
            shared.metrics.count(Metric::Rejected);
        }

        let default_format = ResponseRule::default();
        let format = rule.map_or(&default_format, |rule| &rule.responses);
        let mut response = HttpResponse::problem(problem, format).exposed();
        self.count_rejection(response.result());
        // Pick this client's `Retry-After`. Without a valid configuration, there is no jitter.
        let jitter = self.shared.as_ref().map_or(0, |shared| shared.next_jitter());
        response.add_retry_after(jitter);

        // The client needs errors as gRPC-Web, Connect or HTML.
        if let Some(reader) = self.reader
            && let Some(translated) = response.for_reader(reader)
        {
            response = translated;
            if let Some(shared) = &self.shared {
                shared.save_content_type(self.id, &response);
            }
        }

        access_log::set_outcome(self.host.as_ref(), response.outcome, None);
        self.state = StreamState::Answered(Some(response.status));
        reply::send(self.host.as_ref(), &mut response);
        Turn::Pause
    }

    /// Rejects a request of which `size` bytes of body are here. If it is a webhook event, first
    /// looks for its id in those bytes, for the report to operators.
    pub(super) fn reject_with_body(&mut self, problem: &Problem, rule: &Rule, size: usize) -> Turn {
        self.find_event_id_in_body(rule, size);
        self.reject(problem, Some(rule))
    }

    /// Rejects a request with 503 for lack of memory, and lets the worker's engine count the
    /// overload.
    pub(super) fn reject_overloaded(&mut self, shared: &Shared, rule: &Rule) -> Turn {
        shared.mailbox.put(self.host.as_ref(), Input::Overloaded);
        self.reject(&responses::overloaded(rule.retry.backoff), Some(rule))
    }
}
