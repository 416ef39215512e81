//! `latchkey completion`: prints the script with which a shell completes commands and flags.

use clap::Command;
use clap_complete::Shell;

use crate::output::print;

pub(crate) fn run(shell: Shell, mut command_line: Command) {
    // `generate` panics if it cannot write, so it does not get standard output.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command_line, "latchkey", &mut script);
    print(&String::from_utf8_lossy(&script));
}
