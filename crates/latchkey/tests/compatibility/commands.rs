//! Facts of the command line: commands, flags, their values, and settings. Hidden ones are not in the manual.

use clap::{Arg, Command, CommandFactory as _};
use latchkey::cli::Cli;

use crate::facts::{Facts, needs};
use crate::read;

/// The sources that read variables without a flag.
const SOURCES: [&str; 3] = ["config/mod.rs", "config/settings.rs", "commands/shared/address.rs"];

pub(crate) fn all() -> Facts {
    let (cli, mut facts) = (Cli::command(), Facts::new());
    walk(&cli, "latchkey", &mut facts);
    // Each of these flags is also a field of the file and a variable.
    let flags = shown_arguments(cli.find_subcommand("serve").unwrap());
    facts.extend(
        flags.map(Arg::get_id).filter(|it| *it != "config").map(|it| format!("setting {it}")),
    );
    for source in SOURCES.map(|name| read(format!("crates/latchkey/src/{name}"))) {
        let names =
            source.split('"').filter(|it| it.starts_with("LATCHKEY_") && !it.contains([' ', '{']));
        facts.extend(names.map(|name| format!("variable {name}")));
    }
    facts
}

fn walk(command: &Command, line: &str, facts: &mut Facts) {
    let required = command.get_arguments().filter(|it| it.is_required_set());
    facts.insert(needs(line, required.map(name)));
    for argument in shown_arguments(command) {
        let aliases =
            argument.get_visible_aliases().into_iter().flatten().map(|it| format!("--{it}"));
        for flag in aliases.chain([name(argument)]) {
            facts.insert(format!("{line} {flag}"));
            for value in argument.get_possible_values().iter().filter(|it| !it.is_hide_set()) {
                // The alias of a value is its spelling in the API.
                facts.extend(value.get_name_and_aliases().map(|it| format!("{line} {flag} {it}")));
            }
        }
        facts.extend(argument.get_env().map(|it| format!("variable {}", it.display())));
    }
    for inner in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        for name in inner.get_visible_aliases().chain([inner.get_name()]) {
            walk(inner, &format!("{line} {name}"), facts);
        }
    }
}

fn shown_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|argument| !argument.is_hide_set())
}

fn name(argument: &Arg) -> String {
    argument.get_long().map_or_else(|| "ARGUMENT".to_owned(), |long| format!("--{long}"))
}
