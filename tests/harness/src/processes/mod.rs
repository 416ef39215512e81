//! Processes that never outlive the test or demo that started them.
//!
//! Dropping a [`Process`] kills it. After Ctrl-C or `kill -9`, a [`Watchdog`] cleans up instead.
//! Each child has its own process group, so Ctrl-C reaches only the parent, which ends them in order.

mod folder;
mod process;
mod watchdog;

pub use folder::Folder;
pub use process::Process;
pub use watchdog::Watchdog;
