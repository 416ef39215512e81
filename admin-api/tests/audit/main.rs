//! The chain of the audit log: tampering never passes, and an honest log is never called broken.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod history;
mod honest;
mod secret_file;
mod tampering;
