//! Asks upstream services whether a request took effect, for keys whose outcome is unknown, as
//! after a timeout.
//!
//! A run finds the keys that are due. The questions go out between two runs.

use std::time::Duration;

use latchkey_admin_api::Asker;
use tokio::time::{Instant, sleep, timeout};

use super::context::Context;
use super::runner::{Task, TaskError, Timer};

/// The time limit for finding the keys, if the store hangs.
const FIND_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause is ten times as long as the last run, up to this limit. So even with very many open
/// keys, finding them takes about a tenth of the time.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

pub(super) struct AskServices {
    asker: Asker,
    /// How long the last run took.
    last_run_time: Duration,
}

impl Task for AskServices {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { asker: context.admin.as_ref()?.asker()?, last_run_time: Duration::ZERO })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let began = Instant::now();
        let found = timeout(FIND_TIMEOUT, self.asker.find_keys()).await;
        self.last_run_time = began.elapsed();

        match found {
            Ok(found) => Ok(found?),
            Err(_) => Err(TaskError::timeout(FIND_TIMEOUT)),
        }
    }

    async fn wait(&mut self, timer: &mut Timer) {
        let shortest_pause = (10 * self.last_run_time).min(LONGEST_PAUSE);
        let pause = async { tokio::join!(timer.wait(), sleep(shortest_pause)) };
        tokio::select! {
            _ = pause => {}
            () = self.asker.keep_asking() => {}
        }
    }
}
