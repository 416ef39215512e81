//! Settling from files: reads a payment provider's export, and plans what each of its lines does to
//! a stuck key.
//!
//! This crate knows neither HTTP nor the store, and changes no key. The admin API takes a file
//! through these steps:
//!
//! 1. [`Cells::read_in_child`] parses the file in a process with limits.
//! 2. [`Plan::new`] matches its lines with the [`OpenKey`]s that the caller has loaded.
//! 3. The caller checks the plan's [`Candidate`]s against the store, for doubts and proposals.
//! 4. [`Plan::into_preview`] shows the plan, or [`Plan::into_result`] gives the changes to make.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job | must not know |
//! |---|---|---|
//! | `error` | Says why a file was not accepted. | |
//! | `file` | Reads CSV and spreadsheets into a table, with its numbers and times. | keys, what a value means |
//! | `plan` | Matches lines with keys, and decides each key from its lines. | how a settlement is stored |
//! | `result` | Writes the file that the operator gets back. | how a settlement is stored |

#![forbid(unsafe_code)]
// They panic if the output is closed or the disk is full.
#![deny(clippy::print_stderr, clippy::print_stdout)]

mod error;
mod file;
mod plan;
mod result;

pub use error::FileError;
pub use file::reader::child::run_as_file_reader;
pub use file::reader::{Cells, Limits};
pub use file::{RECORDS_BYTES_MAX, encode_file};
pub use plan::Plan;
pub use plan::approval::{Approval, ApprovalEffect};
pub use plan::candidates::Candidate;
pub use plan::keys::OpenKey;
pub use plan::response::{Paid, ResponseCheck};
pub use plan::verdict::{LineVerdict, Tally};
pub use result::{KeyChange, ResultFile, ResultLine, restore_columns};
