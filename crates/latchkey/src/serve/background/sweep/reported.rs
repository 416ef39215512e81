//! Lets the status name a sweep that keeps failing. Nothing else shows that before the store is
//! full.

use std::sync::Arc;

use latchkey_state::Driver;

use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError};

/// Runs the sweep `T`, and reports its lasting failures as a risk of the store.
pub(crate) struct Reported<T> {
    sweep: T,
    driver: Arc<Driver>,
}

impl<T: Task> Task for Reported<T> {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { sweep: T::new(context)?, driver: context.driver.clone() })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        self.sweep.run().await
    }

    fn note_lasting_failure(&self, name: &str, error: Option<&TaskError>) {
        self.driver.note_sweep(name, error.map(|error| error.message.as_str()));
    }
}
