//! The first page of `--help`. clap lists commands without groups, so this writes the list.

use std::fmt::Write as _;

use clap::{Arg, Command};

/// The commands by what you want to do. A test checks that each command is here once.
pub const GROUPS: [(&str, &[&str]); 5] = [
    ("Set up", &["up", "envoy-config", "check", "init", "serve", "ask-test", "lookup-test"]),
    ("Decide stuck keys", &["keys"]),
    (
        "See what happens",
        &[
            "status",
            "explain",
            "stats",
            "observations",
            "conflicts",
            "duplicates",
            "outages",
            "budgets",
            "gateways",
            "report",
            "report-link",
        ],
    ),
    ("Manage access", &["token", "session", "me", "audit"]),
    ("Maintain", &["apply", "pause", "resume", "drain", "store", "completion"]),
];

const WHERE_TO_START: &str = "\
New to Latchkey? Run `latchkey up`. It starts a gateway with a sample service, and prints what to try.
Do you run Envoy already? Start with `latchkey envoy-config -h`.";

const WHERE_TO_READ_ON: &str = "\
`latchkey help COMMAND` explains a command, and `latchkey explain NAME` a message or a setting.
The manual begins with docs/tutorial.md. It is in the repository, and a packaged server shows it too:
http://127.0.0.1:7072/docs/tutorial.md";

/// `command_line` with its commands in groups.
pub(crate) fn with_groups(command_line: Command) -> Command {
    let heading = *command_line.get_styles().get_header();
    let literal = *command_line.get_styles().get_literal();
    let names = GROUPS.iter().flat_map(|(_, names)| names.iter());
    let width = names.map(|name| name.len()).max().unwrap_or_default();

    let mut list = String::new();
    for (title, names) in GROUPS {
        let _infallible = writeln!(list, "{heading}{title}:{heading:#}");
        for name in names {
            let about = command_line.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            let _infallible = writeln!(list, "  {literal}{name:width$}{literal:#}  {about}");
        }
        list.push('\n');
    }

    command_line.mut_subcommand("envoy-config", with_short_help).help_template(format!(
        "{{about}}\n\n{WHERE_TO_START}\n\n{{usage-heading}} {{usage}}\n\n\
         {list}{heading}Options:{heading:#}\n{{options}}\n\n{WHERE_TO_READ_ON}"
    ))
}

/// Lets `envoy-config -h` show only the flags with which most users change their own Envoy file.
/// The command also prints new files and manifests, and `--help` has the flags for that.
fn with_short_help(command: Command) -> Command {
    const USUAL: [&str; 6] = ["into", "config", "write", "diff", "state", "filter"];
    let arrange = |flag: Arg| match USUAL.iter().position(|id| flag.get_id() == id) {
        Some(index) => flag.help_heading(None).display_order(index),
        None => flag.hide_short_help(true).display_order(USUAL.len()),
    };
    command.mut_args(arrange).after_help(
        "Keep your rules in rules.json. Run this once, and `latchkey apply` for later changes:\n  \
         latchkey envoy-config --into envoy.yaml --config rules.json --write\n\n\
         --help has all flags, such as those for a new file, Envoy Gateway and Istio.",
    )
}
