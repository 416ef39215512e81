//! Keeps the ids of operators' revoked tokens in the server's memory, and writes them back if the
//! store has lost them. Otherwise a restored store would accept these tokens again.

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
