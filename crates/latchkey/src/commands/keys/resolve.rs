//! `latchkey keys resolve`: records by hand the result of a request whose outcome is unknown.
//! Retries then do not run.

use std::path::PathBuf;

use clap::Args;
use latchkey_api::keys::HeaderLine;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SuppliedResponse;
use latchkey_api::text::many;

use super::change::{Overrides, Wanted, change_keys};
use super::find::Which;
use crate::commands::shared::arguments::ChangeArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::response::{header_line, read_body_file};

const NO_CONTENT_TYPE: &str = "Warning: The response has no content type, so clients may not read \
    its body. For JSON, add --header 'content-type: application/json'.\n";

/// The arguments of `keys resolve`.
#[derive(Args, Debug)]
pub struct ResolveArguments {
    /// The keys to change.
    #[command(flatten)]
    pub which: Which,

    /// The status that retries get, 200 to 599
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(200..=599))]
    pub status: u16,

    /// Replay a response with this file as its body, UTF-8
    #[arg(long, value_name = "FILE")]
    pub body_file: Option<PathBuf>,

    /// Replay a response with this header line: 'name: value'
    #[arg(long = "header", value_name = "LINE", value_parser = header_line)]
    pub headers: Vec<HeaderLine>,

    /// Resolve even if a request is running: its own result is then rejected
    #[arg(long)]
    pub force: bool,

    /// The safety warnings that you override.
    #[command(flatten)]
    pub overrides: Overrides,

    /// The reason for the audit log, and the server.
    #[command(flatten)]
    pub change: ChangeArguments,
}

pub(super) fn run(arguments: &ResolveArguments) -> Result<(), Failure> {
    let ResolveArguments { which, status, body_file, headers, force, overrides, change } =
        arguments;
    let body = body_file.as_deref().map(read_body_file).transpose()?;
    let response = (body.is_some() || !headers.is_empty())
        .then(|| SuppliedResponse { headers: headers.clone(), body: body.unwrap_or_default() });

    let result = match &response {
        Some(response) => {
            let bytes = response.body.len();
            let has_type =
                response.headers.iter().any(|line| line.name.eq_ignore_ascii_case("content-type"));
            let warning = if has_type || bytes == 0 { "" } else { NO_CONTENT_TYPE };
            format!(
                "\nResult: status {status} with your body of {}.\n{warning}",
                many(bytes as u64, "byte")
            )
        }
        None => format!("\nResult: status {status} without a response. Retries get 409.\n"),
    };

    let wanted = Wanted::new(KeyAction::Resolve, *force, overrides);
    change_keys(which, change, &Wanted { status: Some(*status), response, ..wanted }, &result)
}
