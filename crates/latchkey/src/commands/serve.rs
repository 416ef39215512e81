//! `latchkey serve`. The server itself is in [`crate::serve`].

use std::path::PathBuf;

use clap::Args;

use crate::config::{Flags, process_variables, resolve};
use crate::output::print_error;
use crate::serve::{ServeError, serve_until_signalled};

use std::process::ExitCode;

/// The exit code for an invalid configuration, as for an invalid command line.
const EXIT_CONFIGURATION: u8 = 2;

pub(crate) const HELP: &str = "\
You can also set each option in the environment (LATCHKEY_METRICS_LISTEN) or in the TOML file
(metrics_listen). Options override the environment, and the environment overrides the file.

Filters need a token if the server listens on more than loopback. Set LATCHKEY_TOKEN, or write the
token to a file and pass --token-file. There is no option for the token itself, because other users
can read a process's command line.

Examples:
  latchkey serve
  latchkey serve --store redis://127.0.0.1:6379
  LATCHKEY_TOKEN=\"$(openssl rand -hex 32)\" latchkey serve --listen 0.0.0.0:7070";

/// The arguments of `serve`.
#[derive(Args, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct ServeArguments {
    /// Read settings from this TOML file [env: LATCHKEY_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// All other settings.
    #[command(flatten)]
    pub flags: Flags,
}

pub(crate) fn run(arguments: &ServeArguments) -> ExitCode {
    let served = resolve(arguments.config.as_deref(), &arguments.flags, &process_variables())
        .map_err(ServeError::from)
        .and_then(|config| serve_until_signalled(&config));
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&error);
            if matches!(error, ServeError::Config(_) | ServeError::AdminOpen { .. }) {
                ExitCode::from(EXIT_CONFIGURATION)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}
