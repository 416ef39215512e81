//! Rejects a request with an error before its key is claimed.

use latchkey_core::config::{ResponseRule, Rule};
use latchkey_core::http::problem::Problem;

use super::{Stream, StreamState};
use crate::filter::host::Turn;
use crate::filter::reply;
use crate::filter::shared::log;
use crate::metric::Metric;
use crate::responses::HttpResponse;

impl Stream {
    pub(super) fn reject(&mut self, problem: &Problem, rule: Option<&Rule>) -> Turn {
        if let Some(shared) = &self.shared {
            shared.metrics.count(Metric::Rejected);
        }
        let usual = ResponseRule::default();
        let like = rule.map_or(&usual, |rule| &rule.responses);
        let mut answer = HttpResponse::problem(problem, like).exposed();
        self.count_result(answer.result());
        answer.draw(self.shared.as_ref().map_or(0, |shared| shared.lot()));
        if let Some(translated) = self.reader.and_then(|reader| answer.for_reader(reader)) {
            answer = translated;
            if let Some(shared) = &self.shared {
                shared.keep_type(self.id, &answer);
            }
        }
        log::answered(self.host.as_ref(), answer.outcome, None);
        self.state = StreamState::Answered(Some(answer.status));
        reply::send(self.host.as_ref(), &mut answer);
        Turn::Pause
    }

    /// Rejects a request of which `size` bytes of body are here.
    pub(super) fn reject_body(&mut self, problem: &Problem, rule: &Rule, size: usize) -> Turn {
        self.search_event(rule, size);
        self.reject(problem, Some(rule))
    }
}
