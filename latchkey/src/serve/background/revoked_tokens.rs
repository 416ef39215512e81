//! Remembers which tokens are revoked, and writes them again if the store has lost that.

use std::sync::Arc;

use latchkey_state::Driver;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct RememberRevokedTokens {
    driver: Arc<Driver>,
}

impl Task for RememberRevokedTokens {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        self.driver.revoked_tokens().await?;
        Ok(())
    }
}
