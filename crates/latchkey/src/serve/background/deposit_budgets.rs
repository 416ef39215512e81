//! Adds this server's counts of first attempts to the retry budgets in the store, which allow
//! retries in proportion to first attempts. Lost counts make budgets smaller for a while.

use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use tokio::time::sleep;

use super::context::Context;
use super::runner::{Task, TaskError, Timer};

/// Deposits wait this many times as long as the store has worked on the last ones, up to a limit.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(5);

pub(super) struct DepositBudgets {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    /// How long the last run took, without its time on the network.
    store_time: Duration,
}

impl Task for DepositBudgets {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            endpoint: context.endpoint.clone(),
            store_time: Duration::ZERO,
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let began = Instant::now();
        let deposited = self.endpoint.budgets().flush().await;
        // A deposit counts as two round trips to the store.
        let on_network = 2 * self.driver.round_trip();
        self.store_time = began.elapsed().saturating_sub(on_network);
        Ok(deposited?)
    }

    /// While an old snapshot is open, Postgres keeps every version of an account, and each write
    /// makes the next one slower. Fewer, larger deposits leave the store's time to claims.
    async fn wait(&mut self, timer: &mut Timer) {
        sleep((self.store_time * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        timer.wait().await;
    }
}
