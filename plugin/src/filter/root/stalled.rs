//! Rejects or resumes requests whose bodies have stalled. Their streams get no callback meanwhile,
//! so the root context does this in its ticks.
//!
//! There are two cases. A misconfigured Envoy *withholds* a body: it never shows it to the filter.
//! Or an *upload*, a large body with a field that decides its rule, arrives too slowly. The *root
//! context* is the worker's own, and acts on a request by making that stream the active context.

use latchkey_core::config::Rule;
use latchkey_core::http::problem::Problem;

use super::Running;
use crate::filter::bodies::WithheldBody;
use crate::filter::stream::would_pass;
use crate::filter::uploads::{Upload, UploadAction};
use crate::filter::{access_log, reply};
use crate::metric::Metric;
use crate::request;
use crate::responses::{self, HttpResponse};

impl Running {
    /// Rejects requests whose bodies Envoy withholds. They would wait forever.
    pub(super) fn reject_withheld_bodies(&self) {
        let withheld = self.shared.body_watchdog.take_withheld(self.host.as_ref());
        for &WithheldBody { stream, rule } in &withheld {
            self.reject(stream, rule, |_| request::body_unavailable());
        }
        self.host.set_effective_context(self.id);

        if !withheld.is_empty() {
            self.host.warn(
                "latchkey: Envoy does not hand request bodies to the filter, so guarded requests \
                 get 500. Set allow_on_headers_stop_iteration: true next to vm_config. Before \
                 Envoy 1.40, also change vm_config.vm_id, or drain and restart Envoy",
            );
        }
    }

    /// Lets stalled uploads go on to the service, and rejects slow ones if memory is short.
    pub(super) fn handle_slow_uploads(&self) {
        let Self { shared, host, .. } = self;
        let actions =
            shared.uploads.check_slow(host.now(), &shared.config.limits, |stream, upload| {
                self.would_upload_pass(stream, upload)
            });

        for (stream, action) in actions {
            match action {
                UploadAction::Resume if host.set_effective_context(stream) => {
                    // The upload goes on to the service, so stop counting it under its provisional
                    // rule.
                    shared.results.cancel(stream);
                    host.resume_request();
                }
                // The stream is gone.
                UploadAction::Resume => {}
                UploadAction::Reject { rule } => {
                    self.reject(stream, rule, |rule| responses::overloaded(rule.retry.backoff));
                }
            }
            host.set_effective_context(self.id);
        }
    }

    /// Whether the upload on `stream` would pass unguarded with the fields that have arrived.
    fn would_upload_pass(&self, stream: u32, upload: &Upload) -> bool {
        let host = self.host.as_ref();
        let passes = host.set_effective_context(stream)
            && would_pass(host, &self.shared, &upload.headers, upload.length, &upload.bytes);
        host.set_effective_context(self.id);
        passes
    }

    /// Rejects the request on `stream`, unless the stream is gone. Changes the active context.
    fn reject(&self, stream: u32, rule: usize, problem: fn(&Rule) -> Problem) {
        let Self { shared, host, .. } = self;
        let Some(rule) = shared.config.rules.get(rule) else { return };
        if !host.set_effective_context(stream) {
            return;
        }

        shared.metrics.count(Metric::Rejected);
        let response = HttpResponse::problem(&problem(rule), &rule.responses).exposed();
        shared.results.end(stream, || response.result());

        let mut response = shared.translate_error(stream, &response).unwrap_or(response);
        // Pick this client's `Retry-After`.
        response.add_retry_after(shared.next_jitter());
        shared.save_content_type(stream, &response);
        access_log::set_outcome(host.as_ref(), response.outcome, None);
        reply::send(host.as_ref(), &mut response);
    }
}
