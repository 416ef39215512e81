//! The results of the tasks' runs, for the metrics.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use parking_lot::{Mutex, MutexGuard};

use super::error::{ErrorKind, TaskError};

/// What one task has done since the server started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TaskStatus {
    pub(crate) name: &'static str,
    /// Finished runs, also failed ones.
    pub(crate) runs: u64,
    pub(crate) failures: u64,
    /// Whether the last run failed.
    pub(crate) is_failing: bool,
    /// A Unix time, or 0 before the first success.
    pub(crate) last_success_s: u64,
    /// It stays when the task works again.
    pub(crate) last_error: Option<ErrorKind>,
}

/// A task's runner writes this status, and the metrics read it.
#[derive(Clone)]
pub(super) struct SharedStatus(Arc<Mutex<TaskStatus>>);

/// The statuses of all tasks that this server runs.
#[derive(Default)]
pub(crate) struct TaskStatuses(Vec<SharedStatus>);

impl SharedStatus {
    pub(super) fn new(name: &'static str) -> Self {
        Self(Arc::new(Mutex::new(TaskStatus { name, ..TaskStatus::default() })))
    }

    pub(super) fn record(&self, result: &Result<(), TaskError>) {
        let mut status = self.lock();
        status.runs += 1;
        status.is_failing = result.is_err();
        match result {
            Ok(()) => status.last_success_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
            Err(error) => {
                status.failures += 1;
                status.last_error = Some(error.kind);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, TaskStatus> {
        self.0.lock()
    }
}

impl TaskStatuses {
    pub(super) fn add(&mut self, status: SharedStatus) {
        self.0.push(status);
    }

    /// In the order of the list of tasks.
    pub(crate) fn current(&self) -> Vec<TaskStatus> {
        self.0.iter().map(|status| *status.lock()).collect()
    }
}
