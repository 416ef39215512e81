//! Why an uploaded file gave no plan.

use std::fmt::Display;

/// Why a file, or the operator's choices for it, gave no plan.
#[derive(Debug, PartialEq, Eq)]
pub enum FileError {
    /// The operator must correct the file or the choices. The text says how.
    Invalid(String),
    /// Like [`Self::Invalid`], but choosing another encoding can help.
    Encoding(String),
    /// Reading the file takes more memory than its limit allows.
    Memory,
    /// Reading the file takes more processor time than its limit allows.
    Time,
    /// The process that reads the file has failed, and the file is not the cause.
    Process(String),
}

impl FileError {
    /// The error for a file that has caused a panic.
    #[must_use]
    pub fn invalid_structure() -> Self {
        damaged(&"its structure is invalid")
    }
}

pub(crate) fn damaged(why: &dyn Display) -> FileError {
    // A library's error can quote much of the file.
    let why: String = why.to_string().chars().take(200).collect();
    FileError::Invalid(format!(
        "The file cannot be read: {why}. Save it as CSV, without a password."
    ))
}

pub(crate) fn too_large(why: &str) -> FileError {
    FileError::Invalid(format!("The file {why}. Remove what you do not need, or split it."))
}
