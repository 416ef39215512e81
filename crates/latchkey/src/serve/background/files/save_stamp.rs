//! The server's task that saves the store's *stamp* (its id, and the time of its last write) in the
//! local [`StampFile`]. After a restart, that file reveals an old copy of the store.
//!
//! This is a task of its own, so that a slow disk delays no check for lost data.

use std::sync::Arc;

use latchkey_state::Driver;

use crate::serve::background::context::Context;
use crate::serve::background::runner::{ErrorKind, Task, TaskError};
use crate::store::stamp_file::StampFile;

pub(crate) struct SaveStamp {
    driver: Arc<Driver>,
    file: Arc<StampFile>,
}

impl Task for SaveStamp {
    fn new(context: &Context) -> Option<Self> {
        Some(Self { driver: context.driver.clone(), file: context.stamp_file.clone()? })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let saved = self.file.exchange(&self.driver).await;
        saved.map_err(|message| TaskError { kind: ErrorKind::Other, message })
    }
}
