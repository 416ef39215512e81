//! The arguments of the commands for operators.

use clap::{Args, Subcommand};
use latchkey_api::audit::Action;
use latchkey_api::client_reports::Language;
use latchkey_api::statistics::By;

use super::keys::KeysCommand;
use super::shared::{AFTER, ServerArguments, Watched, named};
use super::store::StoreCommand;
use super::token::{StoreArguments, TokenCommand};

/// The arguments of `stats`.
#[derive(Args, Debug)]
pub struct StatsArguments {
    /// Time range in minutes, 1 to 1440
    #[arg(long, value_name = "N", default_value_t = 15,
        value_parser = clap::value_parser!(u64).range(1..=1440))]
    pub minutes: u64,

    /// Group by
    #[arg(long, value_name = "WHAT", default_value = "rule", value_parser = named::<By>())]
    pub by: By,

    /// Only this rule
    #[arg(long, value_name = "NAME")]
    pub rule: Option<String>,

    /// Only this client
    #[arg(long, value_name = "NAME")]
    pub client: Option<String>,

    /// The server.
    #[command(flatten)]
    pub watched: Watched,
}

/// The arguments of `conflicts` and `outages`.
#[derive(Args, Debug)]
pub struct WindowArguments {
    /// Time range in minutes, 1 to 1440
    #[arg(long, value_name = "N", default_value_t = 1440,
        value_parser = clap::value_parser!(u64).range(1..=1440))]
    pub minutes: u64,

    /// The server.
    #[command(flatten)]
    pub watched: Watched,
}

/// The arguments of `budgets`.
#[derive(Args, Debug)]
pub struct BudgetsArguments {
    /// The page, with 1024 budgets each
    #[arg(long, value_name = "N", conflicts_with = "raise")]
    pub page: Option<usize>,

    /// Raise this rule's budget, and that of each of its clients
    #[arg(long, value_name = "RULE", requires_all = ["per_s", "reason"], conflicts_with = "watch")]
    pub raise: Option<String>,

    /// With --raise: how many more retries a second. 0 ends a raise
    #[arg(long, value_name = "N", requires = "raise")]
    pub per_s: Option<u32>,

    /// With --raise: for how long
    #[arg(long, value_name = "N", default_value_t = 15, requires = "raise")]
    pub minutes: u32,

    /// With --raise: why, for the audit log
    #[arg(long, value_name = "TEXT", requires = "raise")]
    pub reason: Option<String>,

    /// The server.
    #[command(flatten)]
    pub watched: Watched,
}

/// The arguments of `report`.
#[derive(Args, Debug)]
pub struct ReportArguments {
    /// The client's name
    pub client: String,

    /// Only its requests in this namespace. A link needs it if several have a client with this name
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,

    /// The language of the example
    #[arg(long, value_name = "NAME", default_value = "python", value_parser = named::<Language>())]
    pub language: Language,

    /// Print a link instead, which needs no account and ends after a week, or with your token
    #[arg(long, requires = "reason")]
    pub link: bool,

    /// With --link: why, for the audit log
    #[arg(long, value_name = "TEXT", requires = "link")]
    pub reason: Option<String>,

    /// The server.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The arguments of `audit`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct AuditArguments {
    /// What to do instead of listing.
    #[command(subcommand)]
    pub command: Option<AuditCommand>,

    /// Only entries of this actor: a token's name
    #[arg(long, value_name = "NAME")]
    pub actor: Option<String>,

    /// Only this action
    #[arg(long, value_name = "ACTION", value_parser = named::<Action>())]
    pub action: Option<Action>,

    /// Only entries about this key (its identity) or token (its id). The first 8 digits are enough
    #[arg(long, value_name = "SUBJECT")]
    pub subject: Option<String>,

    /// Only entries before this number: the next page
    #[arg(long, value_name = "NUMBER")]
    pub before: Option<u64>,

    /// Entries per page, 1 to 500 [default: 100; with --export all]
    #[arg(long, value_name = "N")]
    pub limit: Option<usize>,

    /// Print full identities, reasons and request ids
    #[arg(long)]
    pub wide: bool,

    /// Print the whole log as JSON lines
    #[arg(long, conflicts_with = "wide")]
    pub export: bool,

    /// The server.
    #[command(flatten)]
    pub server: ServerArguments,
}

/// The commands for the audit log.
#[derive(Debug, Subcommand)]
pub enum AuditCommand {
    /// Find entries that are missing, changed or added, directly in the store or in a backup
    #[command(after_long_help = AFTER_VERIFY)]
    Verify(VerifyArguments),

    /// Sign what `audit verify` reports as not covered, after you have checked it
    #[command(after_long_help = AFTER_ACCEPT)]
    Accept(AcceptArguments),
}

/// The arguments of `audit accept`.
#[derive(Args, Debug)]
pub struct AcceptArguments {
    /// The code that `audit verify` has printed
    #[arg(value_name = "CODE")]
    pub code: String,

    /// Reason for the audit log
    #[arg(long, value_name = "TEXT")]
    pub reason: String,

    /// The arguments with which `audit verify` ran.
    #[command(flatten)]
    pub verify: VerifyArguments,
}

/// The arguments of `audit verify`.
#[derive(Args, Debug)]
pub struct VerifyArguments {
    /// A link from an earlier run, or from the server's log. The chain must still have it
    #[arg(long, value_name = "LINK", value_parser = link)]
    pub known: Option<String>,

    /// The store.
    #[command(flatten)]
    pub store: StoreArguments,
}

fn link(text: &str) -> Result<String, &'static str> {
    let is_digest = text.len() == 64 && text.bytes().all(|it| it.is_ascii_hexdigit());
    is_digest.then(|| text.to_ascii_lowercase()).ok_or("a link has 64 hexadecimal digits")
}

const AFTER_VERIFY: &str = "\
This opens the store directly. Use the same settings as `latchkey serve`, also the gateways' secret and
audit_retention_days. Keep the link that it prints outside the store, and pass it to the next run. Only
that shows whether the latest entries were deleted.

Exit codes:
  0  the log is intact
  1  the log contradicts its chain
  2  wrong usage, or an invalid setting
  3  the store is unavailable
  5  no signed link covers a part of the log. Check that part, and run `latchkey audit accept`";

const AFTER_ACCEPT: &str = "\
This opens the store directly. Use the same settings and flags as for `latchkey audit verify`. From then on,
the accepted entries count as genuine, and any change to them is found.

Exit codes:
  0  all is accepted, or there was nothing to accept
  1  the log is not intact, it has changed since you got the code, or the secret is missing
  2  wrong usage, or an invalid setting
  3  the store is unavailable";

/// The commands for browsers that are signed in.
#[derive(Debug, Subcommand)]
pub enum SessionCommand {
    /// List the sessions
    #[command(after_long_help = AFTER)]
    List(ServerArguments),

    /// End sessions. Their users can sign in again while they have a token or a group
    #[command(after_long_help = AFTER)]
    End {
        /// A session's id, or a user as the list shows them
        #[arg(value_name = "ID_OR_USER")]
        which: String,

        /// Why, for the audit log
        #[arg(long, value_name = "TEXT")]
        reason: String,

        /// The server.
        #[command(flatten)]
        server: ServerArguments,
    },
}

/// The commands for links to clients' reports.
#[derive(Debug, Subcommand)]
pub enum ReportLinkCommand {
    /// List the links that work now (their secrets are not shown)
    #[command(after_long_help = AFTER)]
    List(ServerArguments),

    /// Revoke a link
    #[command(after_long_help = AFTER)]
    Revoke {
        /// The link's id, or the link itself
        #[arg(value_name = "ID_OR_LINK")]
        which: String,

        /// Why, for the audit log
        #[arg(long, value_name = "TEXT")]
        reason: String,

        /// The server.
        #[command(flatten)]
        server: ServerArguments,
    },
}

/// The commands for operators.
#[derive(Debug, Subcommand)]
pub enum OperatorCommand {
    /// List, show, release, resolve, settle and delete keys
    #[command(subcommand, after_long_help = AFTER)]
    Keys(KeysCommand),

    /// Show request outcomes and open keys
    ///
    /// FIRST and AGAIN ran. REFUSED are retries that were held, too early, out of attempts or over budget:
    /// `latchkey conflicts` has each reason. FAILURES ended without a final result. UNKEYED had no key, and
    /// STATE could not reach Latchkey. These three count under no rule.
    #[command(after_long_help = AFTER)]
    Stats(StatsArguments),

    /// Show rejected requests by client and reason, and requests that may have run twice
    #[command(after_long_help = AFTER)]
    Conflicts(WindowArguments),

    /// Show what was down, what the budgets did, and who still waits
    #[command(after_long_help = AFTER)]
    Outages(WindowArguments),

    /// Print what a client got in 90 days and why, as Markdown for its developer
    #[command(after_long_help = AFTER)]
    Report(ReportArguments),

    /// List and revoke the links that `report --link` has created
    #[command(subcommand, after_long_help = AFTER)]
    ReportLink(ReportLinkCommand),

    /// Show how much of the retry budgets is used, or raise them for a while
    #[command(after_long_help = AFTER)]
    Budgets(BudgetsArguments),

    /// List the gateways seen since the server started
    #[command(after_long_help = AFTER)]
    Gateways(Watched),

    /// Show the audit log, newest first, or verify it
    #[command(after_long_help = AFTER)]
    Audit(Box<AuditArguments>),

    /// Show the current user and role
    #[command(after_long_help = AFTER)]
    Me(ServerArguments),

    /// List and end the sessions of the dashboard
    #[command(subcommand, after_long_help = AFTER)]
    Session(SessionCommand),

    /// Create, list and revoke tokens, directly in the store
    #[command(subcommand, after_long_help = super::token::AFTER)]
    Token(TokenCommand),

    /// Copy, back up, restore and check the store
    #[command(subcommand, after_long_help = super::store::AFTER)]
    Store(StoreCommand),
}
