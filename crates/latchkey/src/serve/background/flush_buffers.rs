//! Flushes the server's write buffers to the store: statistics, reports, the search index, the
//! results of keys with a label (such as an invoice number), and the eviction queues for keys of
//! unauthenticated senders. After an error, the next run writes them.

use latchkey_state::endpoint::Endpoint;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct FlushBuffers {
    endpoint: Endpoint,
}

impl Task for FlushBuffers {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { endpoint: context.endpoint.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let is_last_flush = false;
        Ok(self.endpoint.flush(is_last_flush).await?)
    }
}
