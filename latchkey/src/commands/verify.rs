//! `audit verify`: on the store itself, so that you need not trust a server.

use std::time::{Duration, Instant};

use latchkey_admin_api::{Flaw, FlawKind, Integrity, Uncovered, Verified};

use super::failure::Failure;
use super::store::{self, Absent};
use super::table::Table;
use super::{print, print_json, text};
use crate::cli::operator::VerifyArguments;
use crate::config::{process_variables, resolve_audit_retention};

const PROGRESS: Duration = Duration::from_secs(2);

pub(super) async fn run(VerifyArguments { known, store }: &VerifyArguments) -> Result<(), Failure> {
    let retention =
        resolve_audit_retention(store.config.as_deref(), &store.flags(), &process_variables())?;
    let (driver, location) = store::open(store, Absent::Tell).await?;
    let mut shown = Instant::now();
    let mut progress = |entries| {
        if shown.elapsed() > PROGRESS {
            shown = Instant::now();
            crate::say_aside(&format!("Verifying: {entries} entries\n"));
        }
    };
    let log = store::audit_log(&driver, store)?;
    let mut verified = log.verify(retention, known.as_deref(), &mut progress).await;
    if verified.as_ref().is_ok_and(|it| it.awaits_links) {
        crate::say_aside("The latest entries have no link yet. Waiting for it.\n");
        tokio::time::sleep(Verified::LINK_WAIT).await;
        verified = log.verify(retention, known.as_deref(), &mut progress).await;
    }
    let verified = verified.map_err(|error| Failure::Unreachable(format!("{error}.")))?;
    if store.json {
        // Texts and numbers, which serialise.
        print_json(&serde_json::to_string(&verified).unwrap_or_default());
    } else {
        print(&report(&verified));
    }
    if !verified.checked_signatures {
        crate::say_aside(
            "Signatures were not checked. For that, set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE.\n",
        );
    }
    let count = verified.failures;
    match verified.result {
        Integrity::Intact => Ok(()),
        Integrity::NotCovered if verified.link.is_none() => Err(Failure::NotCovered(format!(
            "The audit log in {location} has no chain yet, so its entries cannot be verified. Entries: {count}. \
             Versions before 0.3.0 write no chain, and the next entry of a newer version begins one. If this \
             log had a chain before, it was deleted: compare the log with your exports and the servers' logs."
        ))),
        Integrity::NotCovered => Err(Failure::NotCovered(format!(
            "The chain does not cover all of the audit log in {location}. Entries outside it: {count}. Servers \
             before 0.3.0 write such entries during a rollout. If none ran at those times, someone added the \
             entries. Check them with `latchkey audit`. To accept them, pass a later link as --known."
        ))),
        Integrity::NotIntact => Err(Failure::NotDone(format!(
            "The audit log in {location} is not intact. Flaws: {count}. Compare it with your exports and the servers' logs."
        ))),
    }
}

fn report(verified: &Verified) -> String {
    let mut report = format!("Entries that match the chain: {}\n", verified.entries);
    report.extend(verified.link.iter().map(|link| format!("Latest link: {link}\n")));
    if verified.has_known == Some(false) {
        report += "The chain lacks your link. Its latest entries were deleted or rewritten, or the link has expired.\n";
    }
    // The ranges below name the unchained entries.
    let flaws: Vec<_> = verified.flaws.iter().filter(|it| it.kind != FlawKind::Unchained).collect();
    if !flaws.is_empty() {
        report += &format!("\n{}", flaw_table(&flaws).lines());
    }
    if !verified.uncovered.is_empty() {
        let table = uncovered_table(&verified.uncovered);
        report += &format!("\nEntries that no chain covers:\n{}", table.lines());
    }
    report
}

fn flaw_table(flaws: &[&Flaw]) -> Table {
    let mut table = Table::new(&["NUMBER", "WHEN", "FLAW"]);
    for Flaw { kind, number, accepted } in flaws {
        let accepted = if *accepted { " (accepted, because it is before your link)" } else { "" };
        table.add([
            number.to_string(),
            text::time(*number),
            format!("{}{accepted}", meaning(*kind)),
        ]);
    }
    table
}

fn uncovered_table(ranges: &[Uncovered]) -> Table {
    let mut table = Table::new(&["FIRST", "LAST", "FROM", "UNTIL", "ENTRIES", "ACCEPTED"]);
    for Uncovered { first, last, entries, accepted } in ranges {
        table.add([
            first.to_string(),
            last.to_string(),
            text::time(*first),
            text::time(*last),
            entries.to_string(),
            text::yes_no(*accepted),
        ]);
    }
    table
}

const fn meaning(kind: FlawKind) -> &'static str {
    match kind {
        FlawKind::Missing => "missing",
        FlawKind::Changed => "changed",
        FlawKind::Broken => "the entries just before it are missing or changed",
        FlawKind::Restarted => "the chain begins again, as after a loss of data",
        FlawKind::Unchained => "not in the chain: added, or from an older server",
        FlawKind::Unlinked => "its link is missing: deleted, or the server was interrupted",
        FlawKind::Unsigned => "not signed with your secret: rewritten, or signed with an older one",
    }
}
