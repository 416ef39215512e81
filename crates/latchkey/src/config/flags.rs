//! Generates a command-line flag and its help for each setting, and collects the flags' values.

use std::collections::BTreeMap;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use super::table::{self, Kind, Row, all_rows};

/// The settings on the command line, by name.
#[derive(Clone, Debug, Default)]
pub struct Flags(pub BTreeMap<&'static str, String>);

impl Flags {
    /// The flags of a command that only has to find the store.
    pub(crate) fn of_store(store: Option<String>, data_dir: Option<String>) -> Self {
        let mut flags = BTreeMap::new();
        if let Some(store) = store {
            flags.insert(table::STORE.name, store);
        }
        if let Some(data_dir) = data_dir {
            flags.insert(table::DATA_DIR.name, data_dir);
        }
        Self(flags)
    }
}

impl FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = BTreeMap::new();
        for Row { name, .. } in all_rows() {
            if let Some(values) = matches.get_many::<String>(name) {
                flags.insert(name, values.cloned().collect::<Vec<_>>().join(" "));
            }
        }
        Ok(Self(flags))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

impl Args for Flags {
    fn augment_args(command: Command) -> Command {
        let mut rows: Vec<_> = all_rows().collect();
        rows.sort_by_key(|row| group_index(row.name));
        command.args(rows.into_iter().map(|row| argument(row).help_heading(heading(row.name))))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// The headings of the help, each with how the names of its settings begin.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Store", &["store", "data_dir", "audit_", "statistics"]),
    ("Gateways", &["only", "listen", "token_", "secret_", "tls_", "gateway_"]),
    ("Questions and notifications", &["ask", "lookup", "notify_", "dashboard_", "webhook_"]),
    ("Single sign-on", &["admin_oidc_"]),
    ("Dashboard and admin API", &["admin_"]),
    ("Metrics and logs", &["metrics_", "log", "output_"]),
];

/// The index of the first group that has this setting.
fn group_index(name: &str) -> Option<usize> {
    GROUPS.iter().position(|(_, prefixes)| prefixes.iter().any(|prefix| name.starts_with(prefix)))
}

fn heading(name: &str) -> Option<&'static str> {
    let (heading, _) = GROUPS[group_index(name)?];
    Some(heading)
}

fn argument(Row { name, kind, default, help, .. }: Row) -> Arg {
    let default = if default.is_empty() { String::new() } else { format!(" [default: {default}]") };
    let is_removed = table::REMOVED.iter().any(|row| row.name == name);
    let argument = Arg::new(name).long(name.replace('_', "-"));
    let argument = argument.help(format!("{help}{default}")).hide(is_removed);
    match kind {
        Kind::Boolean => {
            argument.value_name("BOOLEAN").num_args(0..=1).default_missing_value("true")
        }
        Kind::Seconds => argument.value_name("SECONDS"),
        Kind::Days => argument.value_name("DAYS"),
        Kind::Count => argument.value_name("NUMBER"),
        Kind::List(value_name) => argument.value_name(value_name).action(ArgAction::Append),
        Kind::Text(value_name) => argument.value_name(value_name),
    }
}
