//! `audit verify` and `audit accept`: on the store itself, so that you need not trust a server.

use std::time::{Duration, Instant, UNIX_EPOCH};

use latchkey_admin_api::{
    AuditLog, Flaw, FlawKind, Integrity, Uncovered, Verified, VerifyOptions, audit_entry,
};
use latchkey_api::audit::{Action, AuditEntry, Phase};
use serde_json::json;

use super::failure::Failure;
use super::store::{self, Absent};
use super::table::Table;
use super::{print, print_json, terminal, text};
use crate::cli::operator::{AcceptArguments, VerifyArguments};
use crate::config::{process_variables, resolve_audit_retention};

const PROGRESS: Duration = Duration::from_secs(2);

/// After this time, an entry has its block or never gets one.
const BLOCK_WAIT: Duration = Duration::from_secs(10);

pub(super) async fn run(arguments: &VerifyArguments) -> Result<(), Failure> {
    let retention = retention(arguments)?;
    let (driver, location) = store::open(&arguments.store, Absent::Tell).await?;
    let log = store::audit_log(&driver, &arguments.store)?;
    let verified = verify(&log, retention, arguments).await?;
    if arguments.store.json {
        // Texts and numbers, which serialise.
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
                "The audit log in {location} has no chain yet, so it cannot be verified. Versions before 0.3.0 \
             write no chain. If this log had a chain before, someone deleted it. {advice}"
            )))
        }
        Integrity::NotCovered => Err(Failure::NotCovered(format!(
            "The signed chain does not cover all of the audit log in {location}. Findings: {count}. An older \
             server, a missing secret, a crash or a restore can cause that, and so can tampering. {advice}"
        ))),
        Integrity::NotIntact => Err(Failure::NotDone(format!(
            "The audit log in {location} is not intact. Flaws: {count}. Compare it with your exports and the servers' logs."
        ))),
    }
}

pub(super) async fn accept(arguments: &AcceptArguments) -> Result<(), Failure> {
    let reason = terminal::valid_reason(&arguments.reason)?;
    let retention = retention(&arguments.verify)?;
    let (driver, location) = store::open(&arguments.verify.store, Absent::Tell).await?;
    let log = store::audit_log(&driver, &arguments.verify.store)?;
    if log.lacks_secret().await.map_err(|error| Failure::Unreachable(format!("{error}.")))? {
        return Err(Failure::NotDone(format!(
            "Nothing was accepted, because the audit log in {location} is signed and this command has no \
             secret. Set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE."
        )));
    }
    let verified = verify(&log, retention, &arguments.verify).await?;
    let findings = verified.failures;
    match verified.result {
        Integrity::Intact => {}
        Integrity::NotCovered if verified.accept_code.as_ref() == Some(&arguments.code) => {
            let entry = AuditEntry {
                phase: Phase::Outcome,
                reason,
                subject: Some(arguments.code.clone()),
                ..audit_entry(&driver, &store::actor(), Action::AcceptAudit)
            };
            log.accept(verified, entry).await.map_err(|error| {
                Failure::Unreachable(format!(
                    "{error}. Run `latchkey audit verify` to see what is left to accept."
                ))
            })?;
        }
        Integrity::NotCovered => {
            return Err(Failure::NotDone(format!(
                "This code does not fit the audit log in {location}, so nothing was accepted. The log has \
                 changed, or your settings differ. Run `latchkey audit verify` again, and check its findings."
            )));
        }
        Integrity::NotIntact => {
            return Err(Failure::NotDone(format!(
                "The audit log in {location} is not intact, so nothing was accepted. `latchkey audit verify` \
                 lists the flaws."
            )));
        }
    }
    if arguments.verify.store.json {
        print_json(&json!({ "accepted": findings }).to_string());
    } else {
        print(&format!("Accepted findings in the audit log in {location}: {findings}.\n"));
    }
    Ok(())
}

fn retention(VerifyArguments { store, .. }: &VerifyArguments) -> Result<Duration, Failure> {
    Ok(resolve_audit_retention(store.config.as_deref(), &store.flags(), &process_variables())?)
}

async fn verify(
    log: &AuditLog,
    retention: Duration,
    arguments: &VerifyArguments,
) -> Result<Verified, Failure> {
    let mut shown = Instant::now();
    let progress = |rows| {
        if shown.elapsed() > PROGRESS {
            shown = Instant::now();
            crate::say_aside(&format!("Verifying: {rows} entries and links\n"));
        }
    };
    let now_us = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros().try_into().unwrap_or(0);
    let known = arguments.known.as_deref();
    let options = VerifyOptions { now_us, retention, known, block_wait: BLOCK_WAIT };
    let verified = log.verify(options, progress).await;
    let verified = verified.map_err(|error| Failure::Unreachable(format!("{error}.")))?;
    if !verified.checked_signatures {
        crate::say_aside(
            "Signatures were not checked. For that, set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE.\n",
        );
    }
    Ok(verified)
}

fn report(verified: &Verified) -> String {
    let mut report = format!("Entries that match the chain: {}\n", verified.entries);
    report.extend(verified.latest_block.iter().map(|link| format!("Latest link: {link}\n")));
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
        report += &format!("\nEntries that no signed link covers:\n{}", table.lines());
    }
    report
}

fn flaw_table(flaws: &[&Flaw]) -> Table {
    let mut table = Table::new(&["NUMBER", "WHEN", "FLAW"]);
    for Flaw { kind, number, .. } in flaws {
        table.add([number.to_string(), text::time(*number), meaning(*kind).to_owned()]);
    }
    table
}

fn uncovered_table(ranges: &[Uncovered]) -> Table {
    let mut table = Table::new(&["FIRST", "LAST", "FROM", "UNTIL", "ENTRIES"]);
    for Uncovered { first, last, entries } in ranges {
        table.add([
            first.to_string(),
            last.to_string(),
            text::time(*first),
            text::time(*last),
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
