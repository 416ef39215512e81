//! Logs to standard error.
//!
//! A separate thread writes them, and drops lines if standard error hangs. Logs never contain keys,
//! names of clients, bodies or tokens.

use std::fs::File;
use std::io::IsTerminal as _;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;

use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::config::Logs;

/// The maximum number of lines in the queue.
const LINES_MAX: usize = 4096;

/// Starts the logs of this process. Only the first call has an effect. The guard writes the last
/// lines when it is dropped.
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

/// Whether the lines on standard output are JSON. A script that reads them needs text. A collector
/// of JSON logs that gets them too needs JSON.
pub fn is_output_json(logs: &Logs) -> bool {
    logs.json_output.unwrap_or_else(|| logs.json && output_joins_logs())
}

/// Whether standard output ends up in the logs, as in a terminal, with `2>&1`, under systemd or in
/// a container.
fn output_joins_logs() -> bool {
    // A container's runtime gives its first process two pipes, and writes both into one log.
    let is_container = std::process::id() == 1;
    is_container || file_id(std::io::stdout().as_fd()) == file_id(std::io::stderr().as_fd())
}

/// The device and the inode.
fn file_id(descriptor: BorrowedFd<'_>) -> Option<(u64, u64)> {
    let metadata = File::from(descriptor.try_clone_to_owned().ok()?).metadata().ok()?;
    Some((metadata.dev(), metadata.ino()))
}
