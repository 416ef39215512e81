//! Logs when the sweeps stop trusting the store's clock after a jump, and when they trust it again.

use std::sync::Arc;

use latchkey_state::Driver;
use tracing::{info, warn};

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

pub(crate) struct LogClockDoubt {
    driver: Arc<Driver>,
    was_in_doubt: bool,
}

impl Task for LogClockDoubt {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone(), was_in_doubt: false })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let is_in_doubt = self.driver.moment().is_clock_in_doubt;
        if is_in_doubt && !self.was_in_doubt {
            warn!(
                "the store's clock has jumped by more than an hour, or no server ran for that \
                 long. Stuck keys and the audit log do not expire until the clock has been steady \
                 for six hours. If the clock is wrong, correct it before then"
            );
        } else if self.was_in_doubt && !is_in_doubt {
            info!("the store's clock is steady: stuck keys and the audit log expire again");
        }
        self.was_in_doubt = is_in_doubt;
        Ok(())
    }
}
