//! Posts notifications for operators, such as about stuck keys, if the server has a webhook in
//! `notify_url`.

use std::time::Duration;

use latchkey_admin_api::{Notifier, NotifyError};
use tokio::time::timeout;

use super::context::Context;
use super::runner::{ErrorKind, Task, TaskError};

/// The time limit for one run, if the store hangs. A call for each kind of message can take 10 s.
const RUN_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) struct SendNotifications {
    notifier: Notifier,
}

impl Task for SendNotifications {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { notifier: context.admin.as_ref()?.notifier()? })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        match timeout(RUN_TIMEOUT, self.notifier.run()).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(NotifyError::Store(error))) => Err(error.into()),
            Ok(Err(NotifyError::Other(message))) => {
                Err(TaskError { kind: ErrorKind::Other, message })
            }
            Err(_) => Err(TaskError::timeout(RUN_TIMEOUT)),
        }
    }
}
