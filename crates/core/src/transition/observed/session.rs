//! Whether a request of a login session under `one_at_a_time` was a duplicate, for the statistics
//! of observe mode, in which every request passes.
//!
//! A session has no key, so only two equal requests that have both run are evidence of that. A
//! *run* is one observed request, and `answer` is what enforcing would have answered to it.
//!
//! | finding | the request | enforcing would have |
//! |---|---|---|
//! | `Prevented` | was a duplicate | stopped it |
//! | `Allowed` | was a duplicate | run it |
//! | `Blocked` | is no known duplicate | stopped it |

use std::time::Duration;

use super::{Answer, Forecast, ObservedAs};
use crate::http::problem::Kind;
use crate::record::journal::{CannotTell, ObservedRun};

/// A second click cancels the browser's first request, and its own request arrives within this
/// time.
const SECOND_CLICK: Duration = Duration::from_secs(2);

impl Forecast {
    /// Sets the finding for `run`, which has followed the `earlier` requests of its session.
    pub(super) fn judge_in_session(&mut self, run: &ObservedRun, earlier: &[ObservedRun]) {
        // Guests share one session value, so compare only requests with the same cookies (`guest`).
        let guest = &run.claim.subject.session_request().guest;
        let also_ran = earlier.iter().filter(|other| {
            run.has_run()
                && other.has_run()
                && other.claim.subject.session_request().guest == *guest
        });
        // A twin is the same request at the same time, as after a double click.
        let has_twin =
            also_ran.clone().any(|other| is_same_request(run, other) && overlaps(run, other));
        let has_overlapped = also_ran.clone().any(|other| overlaps(run, other));
        let is_repeat = also_ran.clone().any(|other| is_same_request(run, other));

        self.finding = match self.answer {
            Some(Answer::Replay | Answer::Error(_)) if has_twin => Some(ObservedAs::Prevented),
            Some(Answer::Runs(_)) if has_twin => Some(ObservedAs::Allowed),
            Some(Answer::Runs(_)) if has_overlapped => {
                // The request would have waited and then run. Only the shop knows whether it
                // refuses a repeat.
                self.cannot_tell.get_or_insert(CannotTell::ServiceDecides);
                None
            }
            // The answer is only a guess.
            _ if self.cannot_tell.is_some() => None,
            // Enforcing would have refused the request, because an earlier one may have paid.
            Some(Answer::Error(Kind::MayHavePaid)) if has_overlapped || is_repeat => {
                Some(ObservedAs::Prevented)
            }
            Some(Answer::Error(_)) => Some(ObservedAs::Blocked),
            // The request has succeeded, and would have got its twin's failure.
            Some(Answer::Replay) if run.has_run() => Some(ObservedAs::Blocked),
            Some(Answer::Replay | Answer::Runs(_)) | None => None,
        };
    }
}

/// Whether `run` began before the `earlier` request had ended.
fn overlaps(run: &ObservedRun, earlier: &ObservedRun) -> bool {
    // A request without a response may have been cancelled by a second click.
    let margin = if earlier.status().is_none() { SECOND_CLICK } else { Duration::ZERO };
    run.began_at < earlier.ended_at.plus(margin)
}

fn is_same_request(run: &ObservedRun, earlier: &ObservedRun) -> bool {
    earlier.claim.candidates.first().is_some_and(|first| run.claim.is_request_of(first))
}
