//! `latchkey audit verify`: checks the audit log against its signed hash chain, whose blocks users
//! know as links. It reads the store itself, so that you need not trust a server.

use std::time::{Duration, Instant, UNIX_EPOCH};

use clap::Args;
use latchkey_admin_api::{AuditLog, Flaw, FlawKind, Integrity, Uncovered, Verified, VerifyOptions};
use latchkey_core::time::StoreTime;

use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store;
use crate::commands::shared::open_store::{Absent, StoreArguments};
use crate::commands::shared::table::Table;
use crate::config::resolve_audit_retention;
use crate::output::{print, print_aside, print_json};
use crate::text;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// After this time, an entry has its block or never gets one.
const BLOCK_WAIT: Duration = Duration::from_secs(10);

pub(super) const HELP: &str = "\
This opens the store directly. Use the same settings as `latchkey serve`, also the gateways' secret and
audit_retention_days. Keep the link that it prints outside the store, and pass it to the next run. Only
that shows whether the latest entries were deleted.

Exit codes:
  0  the log is intact
  1  the log does not match its hash chain
  2  wrong usage, or an invalid setting
  3  the store is unavailable
  5  no signed link covers a part of the log. Check that part, and run `latchkey audit accept`";

/// The arguments of `audit verify`.
#[derive(Args, Debug)]
pub struct VerifyArguments {
    /// A link of the hash chain, from an earlier run or the server's log. Fails if the chain lacks it
    #[arg(long, value_name = "LINK", value_parser = block_digest)]
    pub known: Option<String>,

    /// The store.
    #[command(flatten)]
    pub store: StoreArguments,
}

fn block_digest(text: &str) -> Result<String, &'static str> {
    let is_digest = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_digest.then(|| text.to_ascii_lowercase()).ok_or("a link has 64 hexadecimal digits")
}

pub(super) async fn run(arguments: &VerifyArguments) -> Result<(), Failure> {
    let retention = retention(arguments)?;
    let (driver, location) = open_store::open(&arguments.store, Absent::Tell).await?;
    let log = open_store::audit_log(&driver, &arguments.store)?;

    let verified = verify(&log, retention, arguments).await?;
    if arguments.store.json {
        // It has only texts and numbers, so serialising cannot fail.
        print_json(&serde_json::to_string(&verified).unwrap_or_default());
    } else {
        print(&report(&verified));
    }

    let count = verified.failures;
    let code = verified.accept_code.as_deref().unwrap_or_default();
    let advice = format!(
        "Compare the log with your exports and the servers' logs. If it is right, run \
         `latchkey audit accept {code} --reason TEXT` with the same settings."
    );
    match verified.result {
        Integrity::Intact => Ok(()),
        Integrity::NotCovered if verified.latest_block.is_none() => {
            Err(Failure::NotCovered(format!(
                "The audit log in {location} has no chain yet, so it cannot be verified. Versions \
                 before 0.3.0 write no chain. If this log had a chain before, someone deleted it. \
                 {advice}"
            )))
        }
        Integrity::NotCovered => Err(Failure::NotCovered(format!(
            "The signed chain does not cover all of the audit log in {location}. Findings: \
             {count}. An older server, a missing secret, a crash or a restore can cause that, and \
             so can tampering. {advice}"
        ))),
        Integrity::NotIntact => Err(Failure::NotDone(format!(
            "The audit log in {location} is not intact. Flaws: {count}. Compare it with your \
             exports and the servers' logs."
        ))),
    }
}

pub(super) fn retention(
    VerifyArguments { store, .. }: &VerifyArguments,
) -> Result<Duration, Failure> {
    Ok(resolve_audit_retention(store.config.as_deref(), &store.flags(), store.variables())?)
}

pub(super) async fn verify(
    log: &AuditLog,
    retention: Duration,
    arguments: &VerifyArguments,
) -> Result<Verified, Failure> {
    let mut last_progress = Instant::now();
    let progress = |rows| {
        if last_progress.elapsed() > PROGRESS_INTERVAL {
            last_progress = Instant::now();
            print_aside(&format!("Verifying: {rows} entries and links\n"));
        }
    };

    let now_us = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros().try_into().unwrap_or(0);
    let known = arguments.known.as_deref();
    let options = VerifyOptions { now_us, retention, known, block_wait: BLOCK_WAIT };
    let verified = log.verify(options, progress).await;
    let verified = verified.map_err(|error| Failure::Unreachable(format!("{error}.")))?;

    if !verified.checked_signatures {
        print_aside(
            "Signatures were not checked. For that, set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE.\n",
        );
    }
    Ok(verified)
}

fn report(verified: &Verified) -> String {
    let mut report = format!("Entries that match the chain: {}\n", verified.entries);
    if let Some(digest) = &verified.latest_block {
        report += &format!("Latest link: {digest}\n");
    }
    if verified.has_known == Some(false) {
        report += "The chain lacks your link. Its latest entries were deleted or rewritten, or the \
                   link has expired.\n";
    }

    // The ranges below name the unchained entries.
    let flaws: Vec<_> =
        verified.flaws.iter().filter(|flaw| flaw.kind != FlawKind::Unchained).collect();
    if !flaws.is_empty() {
        report += &format!("\n{}", flaw_table(&flaws).lines());
    }
    if !verified.uncovered.is_empty() {
        let table = uncovered_table(&verified.uncovered);
        report += &format!("\nEntries that no signed link covers:\n{}", table.lines());
    }
    report
}

/// An entry's number is also its time, in microseconds.
fn flaw_table(flaws: &[&Flaw]) -> Table {
    let mut table = Table::new(&["NUMBER", "WHEN", "FLAW"]);
    for Flaw { kind, number } in flaws {
        table.add([number.to_string(), text::time(StoreTime(*number)), meaning(*kind).to_owned()]);
    }
    table
}

/// `first` and `last` are numbers of entries, and so also their times.
fn uncovered_table(ranges: &[Uncovered]) -> Table {
    let mut table = Table::new(&["FIRST", "LAST", "FROM", "UNTIL", "ENTRIES"]);
    for Uncovered { first, last, entries } in ranges {
        table.add([
            first.to_string(),
            last.to_string(),
            text::time(StoreTime(*first)),
            text::time(StoreTime(*last)),
            entries.to_string(),
        ]);
    }
    table
}

const fn meaning(kind: FlawKind) -> &'static str {
    match kind {
        FlawKind::Missing => "missing",
        FlawKind::Changed => "changed",
        FlawKind::Broken => "its link is damaged, or the links before it are missing or changed",
        FlawKind::Moved => "stored under another name than Latchkey gave it",
        FlawKind::Restarted => "a branch of the chain ends here, as after a loss of data",
        FlawKind::Unchained => "no link: added, or from an older or interrupted server",
        FlawKind::Unsigned => "not signed with your secret: added, or written without this secret",
        FlawKind::Trimmed => {
            "earlier entries are gone: deleted, a shorter retention or a wrong clock"
        }
        FlawKind::Emptied => "a token was created then, but the log begins later or is empty",
    }
}
