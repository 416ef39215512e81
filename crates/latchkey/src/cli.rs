//! The list of all commands. Each command's arguments and its work are in the module `commands`.

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use latchkey_admin_api::VERSION;

use crate::commands::access::{me, session};
use crate::commands::monitoring::{
    budgets, client_reports, conflicts, duplicates, gateways, observations, outages, statistics,
    status,
};
use crate::commands::shared::arguments::{SERVER_HELP, ServerArguments, Watched, WindowArguments};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::block_on;
use crate::commands::shared::watch::watch;
use crate::commands::{
    ask_test, audit, check, completion, drain, envoy_config, explain, init, keys, live, serve,
    store, token, up,
};
use crate::output::{print_error, print_output};
use crate::up::UpArguments;

/// Makes unsafe HTTP requests safe to retry, at the gateway.
#[derive(Debug, Parser)]
#[command(name = "latchkey", version = VERSION, propagate_version = true)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has only one")]
pub enum Command {
    /// Start a gateway in front of a service on this machine
    ///
    /// Runs the server on SQLite, and Envoy with the filter, until you press Ctrl-C. It guards each POST,
    /// PATCH, PUT and DELETE that has an Idempotency-Key. Keys and the secret are kept for the next start.
    #[command(after_long_help = up::HELP)]
    Up(UpArguments),

    /// Run the server, which keeps the keys and serves the dashboard
    ///
    /// By default, the server keeps the state in a SQLite file in your data directory, and listens
    /// on 127.0.0.1:7070. The first line of standard output ends with the endpoint's URL, unless you
    /// pass --only admin. Logs go to standard error. If JSON logs and the output go to one place,
    /// such as a terminal or a container's log, the output is JSON too: see --output-format.
    #[command(after_long_help = serve::HELP)]
    Serve(Box<serve::ServeArguments>),

    /// Check the filter's configuration and Envoy's for mistakes
    ///
    /// FILTER is the JSON configuration that Envoy passes to the filter. --envoy also checks Envoy's
    /// configuration. Without FILTER, the command uses the filter's configuration in that file.
    #[command(after_long_help = check::HELP)]
    Check(check::CheckArguments),

    /// Add Latchkey to your Envoy configuration, or print a new one
    ///
    /// --into changes your file. A new configuration contains authentication, the filter and the clusters,
    /// and an internal listener if a rule needs one.
    /// With --for, these are manifests for Envoy Gateway or Istio. Findings of `latchkey
    /// check` go to standard error.
    ///
    /// If you redirect the output to a file, the command writes the filter and the secret next to it.
    #[command(after_long_help = envoy_config::HELP)]
    EnvoyConfig(Box<envoy_config::EnvoyConfigArguments>),

    /// Test your service's endpoint for `on_ambiguous: ask`, with real requests
    ///
    /// Run it before a rule has `on_ambiguous: ask`. The command acts as the gateway and the server, so
    /// it needs neither. It sends your sample request several times, and asks about it before, during
    /// and after its run. It says how many requests will take effect, and asks for confirmation.
    #[command(after_long_help = ask_test::HELP)]
    AskTest(Box<ask_test::AskTestArguments>),

    /// Print completions for your shell
    ///
    /// For bash, add this line to ~/.bashrc: source <(latchkey completion bash)
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },

    /// Commands for operators.
    #[command(flatten)]
    Operator(OperatorCommand),
}

/// The commands for operators.
#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// List, show, release, resolve, settle and delete keys
    #[command(subcommand, after_long_help = SERVER_HELP)]
    Keys(keys::KeysCommand),

    /// Try a lookup in your API on one key, and change nothing
    ///
    /// Exits with 0 if the API shows the key's request as done, and otherwise with 1.
    #[command(after_long_help = SERVER_HELP)]
    LookupTest(Box<keys::lookup_test::LookupTestArguments>),

    /// Show whether you must act, and why
    ///
    /// The dashboard's overview and notifications give the same answer. The exit code is 0 if all is clear,
    /// 1 if you must act, and 2 or 3 if the server could not tell.
    #[command(after_long_help = SERVER_HELP)]
    Status(ServerArguments),

    /// Show request outcomes and open keys
    ///
    /// The table has what clients got, as in `latchkey status`. FOUND RUNNING counts the requests that found their
    /// key running, whether they waited or got 409. Its share is the conflict rate. Suspected duplicates are requests
    /// that may have run twice. --json also has the server's own sums, such as attempts and the latency of claims.
    #[command(after_long_help = SERVER_HELP)]
    Stats(statistics::StatsArguments),

    /// List what observing rules would have done to the last day's requests
    #[command(after_long_help = SERVER_HELP)]
    Observations(ServerArguments),
    /// Show conflicts and rejected requests by client, reason and key
    #[command(after_long_help = SERVER_HELP)]
    Conflicts(WindowArguments),

    /// List requests that may have run twice, export them, or mark them as checked
    #[command(after_long_help = SERVER_HELP)]
    Duplicates(Box<duplicates::DuplicatesArguments>),

    /// Show outages, their effect on retry budgets, and keys that still wait
    #[command(after_long_help = SERVER_HELP)]
    Outages(WindowArguments),

    /// Print a Markdown report of a client's last 90 days, for its developer
    #[command(after_long_help = SERVER_HELP)]
    Report(client_reports::ReportArguments),

    /// List and revoke the links that `report --link` has created
    #[command(subcommand, after_long_help = SERVER_HELP)]
    ReportLink(client_reports::ReportLinkCommand),

    /// Show how much of the retry budgets is used, or raise them for a while
    #[command(after_long_help = SERVER_HELP)]
    Budgets(budgets::BudgetsArguments),

    /// List the gateways that have called the server in the last day
    #[command(after_long_help = SERVER_HELP)]
    Gateways(Watched),

    /// Show the audit log, newest first, or verify it
    #[command(after_long_help = SERVER_HELP)]
    Audit(Box<audit::AuditArguments>),

    /// Show the current user and role
    #[command(after_long_help = SERVER_HELP)]
    Me(ServerArguments),

    /// List and end dashboard sessions
    #[command(subcommand, after_long_help = SERVER_HELP)]
    Session(session::SessionCommand),

    /// Create, list and revoke tokens, directly in the store
    #[command(subcommand, after_long_help = token::HELP)]
    Token(token::TokenCommand),

    /// Copy, back up, restore and check the store
    #[command(subcommand, after_long_help = store::HELP)]
    Store(store::StoreCommand),
    /// Prepare a server for production
    ///
    /// Creates the store, writes the server's settings and secrets, and prints the first operator's token. It
    /// overwrites nothing, so you can run it again. For a further server, first copy the files that it has
    /// written, so that the command refuses any other store.
    #[command(after_long_help = init::HELP)]
    Init(init::InitArguments),
    /// Explain an error's code, a finding, a doubt, an alert, a rule's field or a setting
    ///
    /// It needs no server. Without NAME, it lists all names. An unknown name exits with 2.
    Explain(explain::ExplainArguments),

    /// Change the rules of a running Envoy
    ///
    /// The command compares the new rules with the installed ones, and refuses a change that would lose keys.
    /// If Envoy does not take the new rules, it restores the old ones. Before a rule enforces, it pauses that
    /// rule until no gateway has an observed request left, and needs your token to ask a server about that.
    #[command(after_long_help = live::HELP)]
    Apply(live::apply::ApplyArguments),

    /// Stop an endpoint, as during a bad deploy
    ///
    /// Finished keys still replay, and stuck keys keep their error. Other requests that may change something
    /// get 503, which costs no attempt. The pause lasts through `apply` and restarts, until `resume`.
    #[command(after_long_help = live::HELP)]
    Pause(live::pause::PauseArguments),

    /// End the pause of an endpoint
    #[command(after_long_help = live::HELP)]
    Resume(live::pause::ResumeArguments),

    /// Let an Envoy finish its requests before you stop it
    ///
    /// Envoy first fails its health check, and goes on serving for up to a minute while its clients
    /// leave. Then it refuses new connections. The command waits for each request that can change
    /// something, also one without a key, for late answers, and until a server has the filter's reports.
    #[command(after_long_help = drain::HELP)]
    Drain(drain::DrainArguments),
}

impl Command {
    pub(crate) fn run(self) -> ExitCode {
        match self {
            Self::Up(arguments) => up::run(&arguments),
            Self::Serve(arguments) => serve::run(&arguments),
            Self::Check(arguments) => print_output(&check::run(&arguments)),
            Self::EnvoyConfig(arguments) => print_output(&envoy_config::run(*arguments)),
            Self::AskTest(arguments) => ask_test::run(&arguments),
            Self::Completion { shell } => {
                completion::run(shell, Cli::command());
                ExitCode::SUCCESS
            }
            Self::Operator(command) => match command.run() {
                Ok(()) => ExitCode::SUCCESS,
                Err(failure) => {
                    print_error(&failure);
                    ExitCode::from(failure.exit_code())
                }
            },
        }
    }
}

impl OperatorCommand {
    fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Keys(command) => keys::run(command),
            Self::LookupTest(arguments) => keys::lookup_test::run(arguments),
            Self::Status(server) => status::run(server),
            Self::Stats(arguments) => watch(&arguments.watched, || statistics::run(arguments)),
            Self::Conflicts(arguments) => watch(&arguments.watched, || conflicts::run(arguments)),
            Self::Duplicates(arguments) => duplicates::run(arguments),
            Self::Outages(arguments) => watch(&arguments.watched, || outages::run(arguments)),
            Self::Report(arguments) => client_reports::report(arguments),
            Self::ReportLink(command) => client_reports::report_link(command),
            Self::Budgets(arguments) => watch(&arguments.watched, || budgets::run(arguments)),
            Self::Gateways(watched) => watch(watched, || gateways::run(&watched.server)),
            Self::Audit(arguments) => audit::run(arguments),
            Self::Observations(server) => observations::run(server),
            Self::Init(arguments) => block_on(init::run(arguments)),
            Self::Explain(arguments) => explain::run(arguments),
            Self::Apply(arguments) => block_on(live::apply::run(arguments)),
            Self::Pause(arguments) => block_on(live::pause::pause(arguments)),
            Self::Resume(arguments) => block_on(live::pause::resume(arguments)),
            Self::Drain(arguments) => block_on(drain::run(arguments)),
            Self::Me(server) => me::run(server),
            Self::Session(command) => session::run(command),
            Self::Token(command) => block_on(token::run(command)),
            Self::Store(command) => block_on(store::run(command)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_help_has_each_command_in_one_group_and_says_where_to_start() {
        let help = crate::help::with_groups(Cli::command()).render_help().to_string();
        let mut listed: Vec<_> = crate::help::GROUPS.iter().flat_map(|it| it.1).copied().collect();
        let command_line = Cli::command();
        let mut names: Vec<_> = command_line.get_subcommands().map(|it| it.get_name()).collect();
        listed.sort_unstable();
        names.sort_unstable();
        assert_eq!(listed, names, "each command needs its place in GROUPS");
        assert!(names.iter().all(|name| help.contains(&format!("\n  {name}  "))), "{help}");
        assert!(help.contains("Run `latchkey up`") && help.contains("\nSet up:\n  up "), "{help}");
    }

    #[test]
    fn no_flag_takes_a_secret() {
        let parsed = Cli::try_parse_from(["latchkey", "serve", "--token", "hunter2"]);
        assert!(parsed.is_err());
        let parsed = Cli::try_parse_from(["latchkey", "me", "--token", "hunter2"]);
        assert!(parsed.is_err());
    }
}
