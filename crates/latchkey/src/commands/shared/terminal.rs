//! Interactive prompts.

use std::io::{BufRead as _, IsTerminal as _};

use latchkey_api::keys::operations;
use latchkey_api::keys::operations::REASON_MAX;

use super::arguments::ChangeArguments;
use super::failure::Failure;
use crate::output::print_aside;

/// The longest line that is read, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 10;

/// Stands for standard input.
const STANDARD_INPUT: &str = "-";

/// Whether questions can be asked here.
pub(crate) fn is_interactive() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// A line from standard input, without its end.
pub(crate) fn line() -> Result<String, Failure> {
    let mut line = String::new();
    let read = std::io::Read::take(std::io::stdin().lock(), LINE_BYTES_MAX).read_line(&mut line);
    read.map_err(|why| Failure::Usage(format!("Standard input cannot be read: {why}.")))?;
    let line = line.strip_suffix('\n').unwrap_or(&line);
    Ok(line.strip_suffix('\r').unwrap_or(line).to_owned())
}

/// Fails if --reason or --yes is missing, and no terminal can ask for it. Call this before printing
/// anything.
pub(crate) fn check(arguments: &ChangeArguments) -> Result<(), Failure> {
    if let Some(reason) = &arguments.reason {
        valid_reason(reason)?;
    }

    let missing = match (&arguments.reason, arguments.yes) {
        (Some(_), true) => return Ok(()),
        (None, true) => "--reason",
        (Some(_), false) => "--yes",
        (None, false) => "--reason and --yes",
    };
    if is_interactive() {
        return Ok(());
    }
    Err(Failure::Usage(format!("Not running in a terminal. Pass {missing}. Nothing was changed.")))
}

/// The reason, as it was given or is typed now.
pub(crate) fn reason(arguments: &ChangeArguments) -> Result<String, Failure> {
    if let Some(reason) = &arguments.reason {
        return valid_reason(reason);
    }
    print_aside("Reason, for the audit log: ");
    valid_reason(&line()?)
}

/// Asks whether to continue.
pub(crate) fn confirm(arguments: &ChangeArguments) -> Result<(), Failure> {
    if arguments.yes || agrees()? {
        return Ok(());
    }
    Err(Failure::NotDone("Nothing was changed.".to_owned()))
}

/// Whether the person at the terminal wants to continue.
pub(crate) fn agrees() -> Result<bool, Failure> {
    print_aside("Continue? [y/N] ");
    Ok(["y", "yes"].contains(&line()?.trim().to_ascii_lowercase().as_str()))
}

/// Checks a reason as the server does, so that you don't confirm what it then rejects.
pub(crate) fn valid_reason(text: &str) -> Result<String, Failure> {
    operations::reason(text).map(str::to_owned).ok_or_else(|| {
        Failure::Usage(format!(
            "--reason: write 1 to {REASON_MAX} characters on one line. Nothing was changed."
        ))
    })
}

/// `name`, or a line of standard input if it is `-`.
pub(crate) fn name_or_input(name: &str) -> Result<String, Failure> {
    if name != STANDARD_INPUT {
        return Ok(name.to_owned());
    }
    if is_interactive() {
        print_aside("Key: ");
    }
    line()
}

/// Fails if one of `names` has read its key from standard input, and more keys are left there.
/// Otherwise a command would report success for a list of which it has only seen the first line.
pub(crate) fn check_no_key_is_left<'a>(
    names: impl IntoIterator<Item = &'a String>,
) -> Result<(), Failure> {
    let has_read = names.into_iter().any(|name| name == STANDARD_INPUT);
    // At a terminal, the next lines are the reason and the confirmation.
    if !has_read || std::io::stdin().is_terminal() {
        return Ok(());
    }

    let mut rest = Vec::new();
    let mut input = std::io::Read::take(std::io::stdin().lock(), LINE_BYTES_MAX);
    let read = std::io::Read::read_to_end(&mut input, &mut rest);
    read.map_err(|why| Failure::Usage(format!("Standard input cannot be read: {why}.")))?;
    // If the limit is used up, more keys may follow behind the white space.
    if rest.trim_ascii().is_empty() && input.limit() > 0 {
        return Ok(());
    }

    let why = "Standard input has more lines than expected: each `-` reads one key. Pass the keys \
               as arguments, or run the command once for each key. Nothing was changed.";
    Err(Failure::Usage(why.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_says_something_on_one_line() {
        assert_eq!(valid_reason(" ticket 4711 ").unwrap(), "ticket 4711");
        for wrong in ["", "  ", "two\nlines", &"x".repeat(REASON_MAX + 1)] {
            assert!(valid_reason(wrong).is_err(), "{wrong:?}");
        }
    }
}
