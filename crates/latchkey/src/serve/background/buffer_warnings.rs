//! Logs how much the server's write buffers for reports and searches have dropped. A full buffer
//! drops with each request, so the log gets sums.

use std::collections::BTreeMap;

use latchkey_state::endpoint::Endpoint;
use latchkey_state::tables::dropped::Dropped;
use tracing::warn;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct BufferWarnings {
    endpoint: Endpoint,
    /// For each buffer, how much it had dropped at the last run.
    logged_counts: BTreeMap<&'static str, u64>,
}

impl Task for BufferWarnings {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { endpoint: context.endpoint.clone(), logged_counts: BTreeMap::new() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        for Dropped { buffer, count } in self.endpoint.dropped() {
            let dropped = count - self.logged_counts.insert(buffer, count).unwrap_or(0);
            if dropped > 0 {
                warn!(
                    buffer,
                    dropped,
                    "reports or searches miss some requests, because this server gathered more \
                     than it could write. Keys are not affected. Check the store, or add servers"
                );
            }
        }
        Ok(())
    }
}
