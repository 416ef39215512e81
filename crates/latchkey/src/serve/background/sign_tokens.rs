//! After a rotation of the gateways' secret, re-signs operators' tokens with the new secret, the
//! first in the list. The task repeats, because the file of secrets can change at any time.

use std::time::Duration;

use latchkey_admin_api::AdminPlane;
use tokio::time::timeout;

use super::context::Context;
use super::runner::{Task, TaskError};

/// The time limit for one run, if the store hangs.
const RUN_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct SignTokens {
    admin: AdminPlane,
}

impl Task for SignTokens {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { admin: context.admin.clone()? })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        match timeout(RUN_TIMEOUT, self.admin.sign_tokens()).await {
            Ok(signed) => Ok(signed?),
            Err(_) => Err(TaskError::timeout(RUN_TIMEOUT)),
        }
    }
}
