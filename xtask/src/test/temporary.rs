//! Keeps the tests' temporary files in memory.
//!
//! Stores sync each write. While a build or a download writes to the same disk, one sync can outlast the gateway's
//! timeout, and any test would then get a 503. Tests kill processes and never the machine, so they need no disk.

use rustix::fs::{StatVfsMountFlags, statvfs};

const MEMORY: &str = "/dev/shm";

/// Containers often have only 64 MB there.
const FREE_BYTES_MIN: u64 = 4 << 30;

/// These programs hide [`MEMORY`] in their namespaces, and mount their own memory for stores.
const WITH_NAMESPACES: [&str; 2] = ["latchkey-tests/manual", "latchkey-tests/release"];

/// The `TMPDIR` for a test program, unless the user has chosen one.
pub(super) fn folder_for(program: &str) -> Option<&'static str> {
    if std::env::var_os("TMPDIR").is_some() || WITH_NAMESPACES.contains(&program) {
        return None;
    }
    let memory = statvfs(MEMORY).ok()?;
    // Some tests compile programs, and run them.
    let is_restricted =
        memory.f_flag.intersects(StatVfsMountFlags::NOEXEC | StatVfsMountFlags::RDONLY);
    (!is_restricted && memory.f_bavail * memory.f_frsize >= FREE_BYTES_MIN).then_some(MEMORY)
}
