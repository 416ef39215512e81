//! Repeats background tasks, and records the result of each run. It does not depend on a specific
//! task.

mod error;
mod failure_log;
mod status;
#[cfg(test)]
mod tests;
mod timer;

use std::pin::Pin;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::task::JoinSet;

use super::context::Context;
use crate::serve::health::StoreHealth;
use failure_log::FailureLog;
use status::SharedStatus;

pub(crate) use error::{ErrorKind, TaskError};
pub(crate) use status::{TaskStatus, TaskStatuses};
pub(crate) use timer::{Period, Timer};

/// Work that a server repeats until it stops. The first run begins at once.
pub(crate) trait Task: Sized + Send + 'static {
    /// Returns `None` if this server does not need the task.
    fn new(context: &Context) -> Option<Self>;

    /// Does the work once. After an error, the next run tries again.
    fn run(&mut self) -> impl Future<Output = Result<(), TaskError>> + Send;

    /// After each run, gets the error if the task keeps failing although the store answers.
    fn note_lasting_failure(&self, _name: &str, _error: Option<&TaskError>) {}

    /// Waits until the next run is due. A task overrides this to run earlier or later than its
    /// period says.
    fn wait(&mut self, timer: &mut Timer) -> impl Future<Output = ()> + Send {
        timer.wait()
    }
}

/// The threads on which a task runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Runtime {
    /// The threads that answer gateways. Only for short tasks on which claims depend.
    State,
    /// The thread of the admin API and the metrics, where a task cannot slow claims.
    Admin,
}

/// A row in the list of tasks.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) name: &'static str,
    period: Period,
    runtime: Runtime,
    prepare: fn(&Context, Runner) -> Option<EndlessLoop>,
}

type EndlessLoop = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(crate) const fn row<T: Task>(name: &'static str, period: Period, runtime: Runtime) -> Row {
    Row { name, period, runtime, prepare: prepare::<T> }
}

fn prepare<T: Task>(context: &Context, runner: Runner) -> Option<EndlessLoop> {
    Some(Box::pin(runner.repeat(T::new(context)?)))
}

/// Starts the tasks in `rows` that this server needs, and adds them to `running`. Call this on the
/// state runtime.
pub(crate) fn start(
    rows: &[Row],
    context: &Context,
    admin_runtime: &Handle,
    running: &mut JoinSet<()>,
) -> TaskStatuses {
    let mut statuses = TaskStatuses::default();
    for &Row { name, period, runtime, prepare } in rows {
        let status = SharedStatus::new(name);
        let runner =
            Runner { name, period, health: context.health.clone(), status: status.clone() };
        let Some(endless_loop) = prepare(context, runner) else { continue };

        match runtime {
            Runtime::State => running.spawn(endless_loop),
            Runtime::Admin => running.spawn_on(endless_loop, admin_runtime),
        };
        statuses.add(status);
    }
    statuses
}

/// Repeats one task.
struct Runner {
    name: &'static str,
    period: Period,
    health: Arc<StoreHealth>,
    status: SharedStatus,
}

impl Runner {
    async fn repeat(self, mut task: impl Task) {
        let mut timer = Timer::start(self.period);
        let mut log = FailureLog::new(self.name);
        loop {
            let result = task.run().await;
            self.status.record(&result);
            match &result {
                Ok(()) => log.note_success(),
                Err(error) => log.note_failure(error, self.health.ping_counts()),
            }
            let lasting_failure = result.as_ref().err().filter(|_| log.has_warned());
            task.note_lasting_failure(self.name, lasting_failure);

            task.wait(&mut timer).await;
        }
    }
}
