//! Writes the admin API's rejected requests to the server's log, at a limited rate. Lines never
//! contain tokens.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use latchkey_api::Named as _;
use tracing::warn;

use crate::http::problem::ApiError;
use crate::http::rate::{Limit, Limited};
use crate::http::visitor::Visitor;

/// The lines about rejected requests. Anyone can cause them, and they must not fill the disk.
const LINES: Limit = Limit { every: Duration::from_millis(200), at_once: 50 };

/// How long lines are left out before the log says how many.
const LEFT_OUT: Duration = Duration::from_secs(10);

/// Signed-in users and anonymous visitors have limits of their own, so that a visitor cannot hide
/// what a user does.
#[derive(Default)]
pub(crate) struct AccessLog {
    anonymous: Arc<Lines>,
    users: Arc<Lines>,
}

#[derive(Default)]
struct Lines {
    limited: Limited,
    left_out: AtomicU64,
}

impl AccessLog {
    /// Logs a request that was rejected. `what` says how, in a few words.
    pub(crate) fn rejected(
        &self,
        what: &str,
        ApiError { code, detail, .. }: &ApiError,
        visitor: &Visitor,
        actor: Option<&str>,
    ) {
        let lines = if actor.is_some() { &self.users } else { &self.anonymous };
        if lines.may_write() {
            let address = visitor.address();
            let actor = actor.unwrap_or_default();
            warn!(address, actor, code = code.name(), detail, "{what}");
        }
    }
}

impl Lines {
    /// Whether the rate allows one more line. If not, counts the line as left out. The first such
    /// line starts a timer that logs their number.
    fn may_write(self: &Arc<Self>) -> bool {
        let may = self.limited.count(&LINES);
        if !may && self.left_out.fetch_add(1, Ordering::Relaxed) == 0 {
            let lines = Arc::clone(self);
            tokio::spawn(async move {
                tokio::time::sleep(LEFT_OUT).await;
                let left_out = lines.left_out.swap(0, Ordering::Relaxed);
                warn!(left_out, "more requests were rejected than the log has lines for");
            });
        }
        may
    }
}
