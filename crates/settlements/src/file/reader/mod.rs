//! Parses an upload in a child process with resource limits, so that a malicious file cannot crash
//! the server.
//!
//! The server starts its own program as `latchkey read-upload MEMORY_MIB PROCESSOR_S [ENCODING]`.
//! That reader limits itself, takes the file in Base64 from standard input, and
//! writes the file's cells as records to standard output. If it exceeds a limit, the kernel ends
//! it, and the server rejects the file.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use encoding_rs::Encoding;
use rustix::process::{Signal, getegid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

use crate::error::FileError;
use crate::file::{self, Table, cells, encoding};

pub(crate) mod child;

/// The first argument of a reader. It is no command for people, so the help does not list it.
const COMMAND: &str = "read-upload";

/// The exit code of a Rust program that panics.
const EXIT_PANIC: i32 = 101;

/// Ends a reader that waits too long for a processor. The real limit for a file is its processor
/// time, so that a busy machine does not reject an ordinary file.
const WALL_TIME_MAX: Duration = Duration::from_secs(40);

/// What a reader may use.
#[derive(Clone, Copy)]
pub struct Limits {
    /// Its memory. Only Linux enforces this.
    pub memory_mib: u64,
    /// Its processor time.
    pub processor_s: u64,
    /// The length of its output, which the server keeps in memory.
    pub records_bytes: usize,
}

/// A file's cells, as a reader has encoded them. If the file is invalid, they say why, and
/// [`Plan::new`](crate::Plan::new) fails.
pub struct Cells {
    records: Vec<u8>,
}

impl Cells {
    /// Parses a file in a child process. If the caller stops waiting, that process is killed.
    /// `encoding` is the operator's choice for a CSV file, and can be empty.
    ///
    /// The program must begin with [`run_as_file_reader`](crate::run_as_file_reader).
    ///
    /// # Errors
    /// If the encoding is unknown, the file exceeds `limits`, or the process fails.
    pub async fn read_in_child(
        base64: &str,
        encoding: &str,
        limits: Limits,
    ) -> Result<Self, FileError> {
        let reading = run(base64.as_bytes(), encoding::chosen(encoding)?, limits);
        let Ok(records) = tokio::time::timeout(WALL_TIME_MAX, reading).await else {
            let why = format!("it did not end within {} s", WALL_TIME_MAX.as_secs());
            return Err(FileError::Process(why));
        };
        Ok(Self { records: records? })
    }

    /// Parses a file in this process, without limits on memory and time. So a server must not call
    /// it.
    ///
    /// # Errors
    /// If the encoding is unknown, or memory runs out.
    pub fn read(base64: &str, encoding: &str) -> Result<Self, FileError> {
        let mut records = Vec::new();
        file::write_cells(base64.into(), encoding::chosen(encoding)?, &mut records)?;
        Ok(Self { records })
    }

    /// Estimates the memory for their table in bytes, if each line costs `line_bytes` besides its
    /// cells.
    #[must_use]
    pub fn cost(&self, line_bytes: usize) -> usize {
        cells::cost(&self.records, line_bytes)
    }

    /// Builds the table of `sheet`, and frees the cells.
    pub(crate) fn table(self, sheet: &str) -> Result<Table, FileError> {
        file::table(&self.records, sheet)
    }
}

async fn run(
    base64: &[u8],
    encoding: Option<&'static Encoding>,
    limits: Limits,
) -> Result<Vec<u8>, FileError> {
    let failed = |why: io::Error| FileError::Process(why.to_string());
    let mut reader = start(encoding, limits).map_err(failed)?;
    let (Some(mut input), Some(output)) = (reader.stdin.take(), reader.stdout.take()) else {
        return Err(FileError::Process("it has no pipes".to_owned()));
    };

    let sending = async move {
        // A reader that ends early closes its input, and its exit status says why.
        let _closed = input.write_all(base64).await;
    };
    let mut records = Vec::new();
    let mut output = output.take(limits.records_bytes as u64 + 1);
    let ((), received) = tokio::join!(sending, output.read_to_end(&mut records));

    if received.map_err(failed)? > limits.records_bytes {
        // This also waits, so that the reader's memory is free before the next upload may begin.
        reader.kill().await.map_err(failed)?;
        return Err(FileError::Memory);
    }
    let status = reader.wait().await.map_err(failed)?;
    if status.success() { Ok(records) } else { Err(cause(status)) }
}

fn start(encoding: Option<&'static Encoding>, limits: Limits) -> io::Result<Child> {
    let mut command = command(encoding, limits)?;
    match command.spawn() {
        // After `prlimit --data` on a running server, the allocator's reserve alone exceeds the
        // limit, and `posix_spawn` cannot map its stack. If the command sets a group id, even the
        // one that it has, Rust forks instead, which maps nothing. It is the second choice, because
        // a fork pauses the server's threads.
        Err(why) if why.kind() == io::ErrorKind::OutOfMemory => {
            command.gid(getegid().as_raw()).spawn()
        }
        started => started,
    }
}

fn command(encoding: Option<&'static Encoding>, limits: Limits) -> io::Result<Command> {
    let mut command = Command::new(own_program()?);
    command.arg0("latchkey").arg(COMMAND);
    command.args([limits.memory_mib.to_string(), limits.processor_s.to_string()]);
    command.args(encoding.map(Encoding::name));
    // The server's variables have its secrets.
    command.env_clear();
    // Otherwise the allocator maps an arena of 1 GiB before `main` runs, and no later limit applies
    // to it. Also, memory that is freed in an arena would still count, and reject an xls file of
    // 8 MiB.
    command.env("MIMALLOC_DISALLOW_ARENA_ALLOC", "1").env("MIMALLOC_ARENA_EAGER_COMMIT", "0");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    Ok(command)
}

fn own_program() -> io::Result<PathBuf> {
    // On Linux, this is the running program, even after an upgrade has replaced its file.
    let running = Path::new("/proc/self/exe");
    if running.exists() { Ok(running.to_owned()) } else { std::env::current_exe() }
}

fn cause(status: ExitStatus) -> FileError {
    let ended_by = |signal: Signal| status.signal() == Some(signal.as_raw());
    if ended_by(Signal::XCPU) {
        FileError::Time
    } else if ended_by(Signal::ABORT) || ended_by(Signal::SEGV) {
        // Rust aborts if an allocation fails, or if the stack overflows.
        FileError::Memory
    } else if status.code() == Some(EXIT_PANIC) {
        FileError::invalid_structure()
    } else {
        FileError::Process(format!("it ended with {status}"))
    }
}
