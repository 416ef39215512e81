//! Remembers which tokens are revoked, and writes them again if the store has lost that.

use latchkey_state::tables::RevokedTokens;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct RememberRevokedTokens(RevokedTokens);

impl Task for RememberRevokedTokens {
    fn new(context: &Context) -> Option<Self> {
        Some(Self(RevokedTokens::new(context.driver.side_data())))
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        // Reading the ids also remembers them, and writes back those that the store has lost.
        self.0.ids().await?;
        Ok(())
    }
}
