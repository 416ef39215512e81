//! `--watch`: repeats a command such as `latchkey stats` or `keys list` every two seconds.

use std::time::Duration;

use super::arguments::Watched;
use super::failure::{EXIT_UNREACHABLE, Failure};
use crate::output::{is_terminal, print, print_error};

const INTERVAL: Duration = Duration::from_secs(2);

/// Moves to the top left corner, and erases the screen (ECMA-48, 8.3.21 and 8.3.39).
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Calls `show` once, or with `--watch` until the output is closed.
pub(crate) fn watch(
    watched: &Watched,
    show: impl Fn() -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !watched.watch {
        return show();
    }

    let is_screen = is_terminal() && !watched.server.json;
    loop {
        if is_screen {
            print(CLEAR);
        }
        match show() {
            // People watch during outages, so keep going.
            Err(failure) if failure.exit_code() == EXIT_UNREACHABLE => print_error(&failure),
            shown => shown?,
        }
        if crate::output::OUTPUT_IS_CLOSED.load(std::sync::atomic::Ordering::Relaxed) {
            return Ok(());
        }
        std::thread::sleep(INTERVAL);
    }
}
