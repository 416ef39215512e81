//! Ends the wait of requests whose bodies do not come. No callback of their streams could do that.

use latchkey_core::config::Rule;
use latchkey_core::http::problem::Problem;

use super::Running;
use crate::filter::reply;
use crate::filter::shared::log;
use crate::filter::stream::would_pass;
use crate::filter::uploads::{Move, Upload};
use crate::metric::Metric;
use crate::request;
use crate::responses::{self, HttpResponse};

impl Running {
    /// Rejects requests whose bodies Envoy withholds. They would wait forever.
    pub(super) fn reject_without_body(&self) {
        let withheld = self.shared.bodies.withheld(self.host.as_ref());
        for (stream, rule) in &withheld {
            self.reject(*stream, *rule, |_| request::body_unavailable());
        }
        self.host.set_effective_context(self.id);
        if !withheld.is_empty() {
            self.host.warn(
                "latchkey: Envoy does not hand request bodies to the filter, so guarded requests get \
                 500. Set allow_on_headers_stop_iteration: true next to vm_config. Before Envoy 1.40, \
                 also change vm_config.vm_id, or drain and restart Envoy",
            );
        }
    }

    pub(super) fn move_slow_uploads(&self) {
        let Self { shared, host, .. } = self;
        let would_pass = |stream, upload: &Upload| {
            let passes = host.set_effective_context(stream)
                && would_pass(host.as_ref(), shared, &upload.headers, upload.length, &upload.bytes);
            host.set_effective_context(self.id);
            passes
        };
        for (stream, step) in
            shared.uploads.move_on(host.now_us(), &shared.config.limits, would_pass)
        {
            match step {
                Move::Resume if host.set_effective_context(stream) => {
                    shared.results.cancel(stream);
                    host.resume_request();
                }
                Move::Resume => {}
                Move::Reject { rule } => {
                    self.reject(stream, rule, |rule| responses::overloaded(rule.retry.backoff))
                }
            }
            host.set_effective_context(self.id);
        }
    }

    /// Changes the active context.
    fn reject(&self, stream: u32, rule: usize, problem: fn(&Rule) -> Problem) {
        let Some(rule) = self.shared.config.rules.get(rule) else { return };
        if self.host.set_effective_context(stream) {
            self.shared.metrics.count(Metric::Rejected);
            let answer = HttpResponse::problem(&problem(rule), &rule.responses).exposed();
            self.shared.results.end(stream, || answer.result());
            let mut answer = self.shared.translated(stream, &answer).unwrap_or(answer);
            answer.draw(self.shared.lot());
            self.shared.keep_type(stream, &answer);
            log::answered(self.host.as_ref(), answer.outcome, None);
            reply::send(self.host.as_ref(), &mut answer);
        }
    }
}
