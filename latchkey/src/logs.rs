//! Logs to standard error.
//!
//! A separate thread writes them, and drops lines if standard error hangs. Logs never contain keys, names of
//! clients, bodies or tokens.

use std::io::IsTerminal as _;

use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::config::Logs;

/// The maximum number of lines in the queue.
const LINES_MAX: usize = 4096;

/// Starts the logs of this process. Only the first call has an effect. The guard writes the last lines
/// when it is dropped.
pub fn start(logs: &Logs) -> WorkerGuard {
    let queue = NonBlockingBuilder::default().buffered_lines_limit(LINES_MAX);
    let (writer, last_lines) = queue.finish(std::io::stderr());
    let builder = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(&logs.filter))
        .with_writer(writer)
        .with_ansi(std::io::stderr().is_terminal())
        // They use `eprintln!`, which panics if standard error is closed.
        .log_internal_errors(false);
    // In tests, the process may already have logs.
    let _ =
        if logs.json { builder.json().flatten_event(true).try_init() } else { builder.try_init() };
    last_lines
}
