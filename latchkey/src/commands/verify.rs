//! `audit verify`: on the store itself, so that you need not trust a server.

use std::time::{Duration, Instant};

use latchkey_admin_api::{Flaw, FlawKind, Verified};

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
    let progress = |entries| {
        if shown.elapsed() > PROGRESS {
            shown = Instant::now();
            crate::say_aside(&format!("Verifying: {entries} entries\n"));
        }
    };
    let verified =
        store::audit_log(&driver, store)?.verify(retention, known.as_deref(), progress).await;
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
    match verified.failures {
        0 => Ok(()),
        count => Err(Failure::NotDone(format!(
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
    if verified.flaws.is_empty() {
        return report;
    }
    let mut table = Table::new(&["NUMBER", "WHEN", "FLAW"]);
    for Flaw { kind, number, accepted } in &verified.flaws {
        let accepted = if *accepted { " (accepted, because it is before your link)" } else { "" };
        table.add([
            number.to_string(),
            text::time(*number),
            format!("{}{accepted}", meaning(*kind)),
        ]);
    }
    format!("{report}\n{}", table.lines())
}

const fn meaning(kind: FlawKind) -> &'static str {
    match kind {
        FlawKind::Missing => "missing",
        FlawKind::Changed => "changed",
        FlawKind::Broken => "the entries just before it are missing or changed",
        FlawKind::Restarted => "the chain begins again, as after a loss of data",
        FlawKind::Unchained => "not in the chain: added, or from an older or interrupted server",
        FlawKind::Unsigned => "not signed with your secret: rewritten, or signed with an older one",
    }
}
