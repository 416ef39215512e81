//! The entry point of the child process (the *reader*) that parses an uploaded file for the server.
//!
//! It limits its own resources, reads the file from standard input, and writes its cells to
//! standard output.

use std::io::{self, BufWriter, Read as _};
use std::process::ExitCode;

use encoding_rs::Encoding;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::COMMAND;
use crate::error::FileError;
use crate::file;

/// Reads a file, if a server has started this process for that. Returns `None` in any other
/// process.
#[must_use]
pub fn run_as_file_reader() -> Option<ExitCode> {
    let arguments: Vec<_> = std::env::args_os().collect();
    let [_, command, memory_mib, processor_s, rest @ ..] = &arguments[..] else { return None };
    if command != COMMAND {
        return None;
    }
    let memory_mib = memory_mib.to_str()?.parse().ok()?;
    let processor_s = processor_s.to_str()?.parse().ok()?;
    let encoding = match rest {
        [] => None,
        [label] => Some(Encoding::for_label(label.as_encoded_bytes())?),
        _ => return None,
    };
    // Without its limits, the reader does not touch the file.
    if limit_self(memory_mib, processor_s).is_err() {
        return Some(ExitCode::FAILURE);
    }
    match read(encoding) {
        Ok(()) => Some(ExitCode::SUCCESS),
        // As after any other failed allocation, so that the server can try again with more memory.
        Err(FileError::Memory) => std::process::abort(),
        Err(_) => Some(ExitCode::FAILURE),
    }
}

fn limit_self(memory_mib: u64, processor_s: u64) -> io::Result<()> {
    // If the machine runs out of memory anyway, Linux should end this process and not the server.
    let _fails_on_other_systems = std::fs::write("/proc/self/oom_score_adj", "1000");
    // A core dump would put the file's content on the disk.
    lower(Resource::Core, 0, 0)?;
    // The first limit sends SIGXCPU, which tells the server the cause. The second one kills.
    lower(Resource::Cpu, processor_s, processor_s.saturating_add(1))?;
    // The allocator takes all its memory by `mmap`, and only Linux counts that towards this limit.
    if cfg!(target_os = "linux") {
        lower(Resource::Data, memory_mib << 20, memory_mib << 20)?;
    }
    Ok(())
}

/// Sets the soft limit `current` and the hard limit `maximum`, but neither above the hard limit
/// that this process has inherited from the server.
fn lower(resource: Resource, current: u64, maximum: u64) -> io::Result<()> {
    let inherited = getrlimit(resource).maximum.unwrap_or(u64::MAX);
    let limit =
        Rlimit { current: Some(current.min(inherited)), maximum: Some(maximum.min(inherited)) };
    Ok(setrlimit(resource, limit)?)
}

fn read(encoding: Option<&'static Encoding>) -> Result<(), FileError> {
    let mut base64 = Vec::new();
    let mut output = BufWriter::with_capacity(64 << 10, io::stdout().lock());
    match io::stdin().read_to_end(&mut base64) {
        Ok(_) => file::write_cells(base64, encoding, &mut output),
        Err(why) if why.kind() == io::ErrorKind::OutOfMemory => Err(FileError::Memory),
        Err(why) => Err(FileError::Process(why.to_string())),
    }
}
