//! Standard output and standard error. `println!` would panic if they are closed, or if the disk is
//! full.

use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use latchkey_api::Named as _;
use latchkey_api::keys::operations::OperationOutcome;
use latchkey_envoy_files::Output;

use crate::text;

/// The exit code if standard output cannot be written.
const EXIT_CANNOT_WRITE: u8 = 2;

/// Set once a write to standard output has failed, for example because `head` has ended.
pub(crate) static OUTPUT_IS_CLOSED: AtomicBool = AtomicBool::new(false);

/// Prints a result to standard output.
pub(crate) fn print(text: &str) {
    let mut stdout = std::io::stdout().lock();
    if stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()).is_err() {
        OUTPUT_IS_CLOSED.store(true, Ordering::Relaxed);
    }
}

/// Whether standard output is a terminal. That may decide about waiting and about hints on standard
/// error, but never about the words or columns of a result.
pub(crate) fn is_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// The result of a change, in one word.
pub(crate) fn outcome_word(outcome: OperationOutcome) -> &'static str {
    if outcome == OperationOutcome::Forgotten { "deleted" } else { outcome.name() }
}

/// Prints a result for programs: one JSON text and a newline.
pub(crate) fn print_json(json: &str) {
    print(&format!("{}\n", text::shown_json(json.trim_end())));
}

/// Prints a message to standard error.
pub(crate) fn print_aside(text: &str) {
    let _closed = std::io::stderr().write_all(text.as_bytes());
}

/// Prints an error to standard error.
pub(crate) fn print_error(error: &dyn std::error::Error) {
    let _closed = writeln!(std::io::stderr(), "latchkey: {error}");
}

/// Prints what `check` or `envoy-config` has produced, and returns its exit code.
pub(crate) fn print_output(output: &Output) -> ExitCode {
    let mut stdout = std::io::stdout().lock();
    let printed = stdout.write_all(output.stdout.as_bytes()).and_then(|()| stdout.flush());
    print_aside(&output.stderr);
    match printed {
        // On a full disk, half a configuration must not look like success. `head` may end early.
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => {
            print_aside(&format!("latchkey: cannot write the output: {error}\n"));
            ExitCode::from(EXIT_CANNOT_WRITE)
        }
        Ok(()) | Err(_) => ExitCode::from(output.code),
    }
}
