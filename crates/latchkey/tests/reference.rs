//! The manual's pages of commands, settings and environment variables say what the program says.

#[expect(dead_code, reason = "these pages have no table with markers")]
#[path = "../../../tests/src/manual/generated.rs"]
mod generated;
#[expect(dead_code, reason = "the manual leaves out removed settings")]
#[path = "../src/config/table.rs"]
mod settings;

use clap::builder::StyledStr;
use clap::{Arg, Command, CommandFactory as _};
use latchkey::cli::Cli;
use latchkey::help::GROUPS;

use generated::assert_generated;
use settings::{Kind, OTHER_VARIABLES, Row, SETTINGS};

/// The options that all commands have which call the server. The page explains them once, as `me` has them.
const SERVER_OPTIONS: [&str; 4] = ["server", "ca-file", "token-file", "json"];

/// Further options that the page explains once: their title, a command that has them, and their names.
const OPTION_GROUPS: [(&str, &str, &[&str]); 4] = [
    ("Store options", "store check", &["config", "store", "data-dir", "json"]),
    ("Order options", "up", &["once-per", "label", "one-at-a-time", "credential"]),
    ("Key filters", "keys list", &["state", "cause", "rule", "client", "gateway", "older-than"]),
    ("Confirmation options", "keys release", &["reason", "yes"]),
];

/// Text from the help, as Markdown. Outside of backticks, `<file>` would be a tag.
fn markdown(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for prose in parts.iter_mut().step_by(2) {
        let words = prose.split(' ').map(|word| {
            let flag = word.trim_end_matches(['.', ',', ':', ';']);
            if flag.starts_with("--") && !flag.contains('\n') {
                word.replacen(flag, &format!("`{flag}`"), 1)
            } else {
                word.replace('<', "&lt;").replace('*', "\\*")
            }
        });
        *prose = words.collect::<Vec<_>>().join(" ");
    }
    parts.join("`")
}

/// The same with a full stop. A default that only words can describe becomes a sentence of its own.
fn sentences(text: &str) -> String {
    let mut paragraphs = Vec::new();
    for paragraph in text.split("\n\n") {
        let paragraph = match paragraph.split_once(" [default: ") {
            Some((meaning, default)) => {
                format!("{meaning}. Default: {}", default.replacen(']', "", 1))
            }
            None => paragraph.to_owned(),
        };
        paragraphs.push(format!("{}.", markdown(paragraph.trim_end().trim_end_matches('.'))));
    }
    paragraphs.join("\n\n")
}

fn text(styled: Option<&StyledStr>) -> String {
    styled.map(ToString::to_string).unwrap_or_default()
}

fn option_row(option: &Arg) -> String {
    let takes_value = option.get_action().takes_values();
    let mut name = Vec::new();
    name.extend(option.get_short().map(|short| format!("-{short},")));
    name.extend(option.get_long().map(|long| format!("--{long}")));
    if takes_value {
        let value = option.get_value_names().and_then(<[_]>::first).map(ToString::to_string);
        name.push(value.unwrap_or_else(|| option.get_id().as_str().to_uppercase()));
    }
    let mut meaning = sentences(&text(option.get_long_help().or(option.get_help())));
    let mut values = Vec::new();
    for value in option.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
        let help = value.get_help().map(|help| format!(" ({})", markdown(&help.to_string())));
        values.push(format!("`{}`{}", value.get_name(), help.unwrap_or_default()));
    }
    if takes_value && !values.is_empty() {
        meaning += &format!(" One of {}.", values.join(", "));
    }
    if let (true, [default, ..]) = (takes_value, option.get_default_values()) {
        meaning += &format!(" Default: `{}`.", default.to_string_lossy());
    }
    if let Some(variable) = option.get_env() {
        meaning += &format!(" Variable: `{}`.", variable.display());
    }
    let cells = [format!("`{}`", name.join(" ")), meaning];
    let cells = cells.map(|cell| cell.replace("\n\n", " ").replace('\n', " ").replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

fn options_table(options: &[&Arg]) -> String {
    if options.is_empty() {
        return String::new();
    }
    let rows: String = options.iter().copied().map(option_row).collect();
    format!("| option | meaning |\n|---|---|\n{rows}\n")
}

fn shown_options(command: &Command) -> Vec<&Arg> {
    let is_everywhere = |option: &Arg| matches!(option.get_long(), Some("help" | "version"));
    command.get_arguments().filter(|it| !it.is_hide_set() && !is_everywhere(it)).collect()
}

fn shown_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help")
}

/// The page of commands, while it is written.
struct CommandsPage {
    text: String,
    /// The end of the help of the commands that call the server.
    server_help: String,
    /// The link to each group of shared options, and the rows of its table.
    groups: Vec<(String, Vec<String>)>,
}

impl CommandsPage {
    fn add_option_groups(&mut self, command_line: &Command) {
        for (title, path, names) in OPTION_GROUPS {
            let command = path
                .split(' ')
                .fold(command_line, |outer, name| outer.find_subcommand(name).unwrap());
            let mut options = shown_options(command);
            options.retain(|option| option.get_long().is_some_and(|long| names.contains(&long)));
            assert_eq!(options.len(), names.len(), "`{path}` lacks one of {names:?}");
            self.text += &format!("## {title}\n\n{}", options_table(&options));
            let name = title.to_lowercase();
            let link = format!("[{name}](#{})", name.replace(' ', "-"));
            self.groups.push((link, options.into_iter().map(option_row).collect()));
        }
    }

    /// Removes each group that `options` has whole and with the same texts. Returns the links to those groups.
    fn take_groups(&self, options: &mut Vec<&Arg>) -> Vec<String> {
        let mut links = Vec::new();
        for (link, rows) in &self.groups {
            let is_shared = |option: &Arg| rows.contains(&option_row(option));
            if options.iter().filter(|option| is_shared(option)).count() == rows.len() {
                options.retain(|option| !is_shared(option));
                links.push(link.clone());
            }
        }
        links
    }

    /// Adds a command and its subcommands. `parent_help` is on the page already.
    fn add(&mut self, command: &Command, line: &str, parent_help: &str) {
        let level = "#".repeat(line.split(' ').count() + 1);
        let about = sentences(&text(command.get_long_about().or(command.get_about())));
        self.text += &format!("{level} {line}\n\n{about}\n\n");
        if !command.has_subcommands() || !command.is_subcommand_required_set() {
            let usage = command.clone().render_usage().to_string();
            let usage: Vec<_> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
            self.text += &format!("```text\n{}\n```\n\n", usage.join("\n"));
        }

        let mut options = shown_options(command);
        let calls_server = options.iter().any(|it| it.get_long() == Some("server"));
        let mut links = self.take_groups(&mut options);
        if calls_server {
            options.retain(|it| !it.get_long().is_some_and(|long| SERVER_OPTIONS.contains(&long)));
            links.push("[server options](#commands-that-call-the-server)".to_owned());
        } else if line == "latchkey serve" {
            options.retain(|it| !SETTINGS.iter().any(|row| it.get_id() == row.name));
            links.push("[all server settings](settings.md)".to_owned());
        }
        self.text += &options_table(&options);
        if !links.is_empty() {
            self.text += &format!("Shared: {}.\n\n", links.join(", "));
        }

        let help = text(command.get_after_long_help());
        if !help.is_empty() && help != self.server_help && help != parent_help {
            self.text += &format!("```text\n{help}\n```\n\n");
        }
        for inner in shown_subcommands(command) {
            self.add(inner, &format!("{line} {}", inner.get_name()), &help);
        }
    }
}

#[test]
fn the_manual_has_every_command() {
    let mut command_line = Cli::command();
    command_line.build();
    let command = |name: &str| command_line.find_subcommand(name).unwrap();
    let server_help = text(command("me").get_after_long_help());
    let mut page = CommandsPage {
        text: "| command | what it does |\n|---|---|\n".to_owned(),
        server_help,
        groups: Vec::new(),
    };
    for name in GROUPS.iter().flat_map(|(_, names)| names.iter()) {
        let about = sentences(&text(command(name).get_about()));
        page.text += &format!("| [`{name}`](#latchkey-{name}) | {about} |\n");
    }
    page.text += "\n## Commands that call the server\n\nThese commands share four options, and their exit codes.\n\n";
    page.text += &options_table(&shown_options(command("me")));
    page.text += &format!("```text\n{}\n```\n\n", page.server_help);
    page.add_option_groups(&command_line);
    for (title, names) in GROUPS {
        page.text += &format!("## {title}\n\n");
        for name in names {
            page.add(command(name), &format!("latchkey {name}"), "");
        }
    }
    assert_generated("commands.md", "the command line", &page.text);
}

#[test]
fn the_manual_has_every_setting_and_variable() {
    let mut page = String::new();
    for Row { name, kind, default, help, example } in SETTINGS {
        page += &format!("## {name}\n\n{}", sentences(help));
        if !default.is_empty() {
            page += &format!(" Default: `{}`.", default.replace(',', "`, `"));
        }
        let (flag, variable) = (name.replace('_', "-"), name.to_uppercase());
        page += &format!("\n\nFlag `--{flag}`, variable `LATCHKEY_{variable}`.\n\n");
        let value = match kind {
            Kind::Text(_) => format!("\"{example}\""),
            Kind::List(_) => format!("[\"{example}\"]"),
            Kind::Boolean | Kind::Seconds | Kind::Days | Kind::Count => (*example).to_owned(),
        };
        if !example.is_empty() {
            page += &format!("```toml\n{name} = {value}\n```\n\n");
        }
    }
    assert_generated("settings.md", "SETTINGS", &page);

    let mut rows = Vec::new();
    for (name, meaning) in OTHER_VARIABLES {
        rows.push(format!("| `LATCHKEY_{name}` | {meaning} |\n"));
    }
    let table = format!("| variable | meaning |\n|---|---|\n{}", rows.concat());
    assert_generated("settings.md", "OTHER_VARIABLES", &table);
}
