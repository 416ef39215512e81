//! The `latchkey` binary. Everything is in the library, where tests can reach it.

use std::process::ExitCode;

/// The system's allocator takes a fifth of the server's time, this one half of that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    latchkey::main()
}
