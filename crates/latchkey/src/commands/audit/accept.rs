//! `latchkey audit accept`: signs the entries that `audit verify` reports as not covered by a
//! signature.
//!
//! `audit verify` prints a *code* that stands for exactly these entries. This command verifies the
//! log again, and only signs if it gets the same code.

use clap::Args;
use latchkey_admin_api::{Integrity, audit_entry};
use latchkey_api::audit::{Action, AuditEntry, Phase};
use serde_json::json;

use super::verify::{VerifyArguments, retention, verify};
use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::Absent;
use crate::commands::shared::{open_store, terminal};
use crate::output::{print, print_json};

pub(super) const HELP: &str = "\
This opens the store directly. Use the same settings and flags as for `latchkey audit verify`. From then on,
the accepted entries count as genuine, and any change to them is found.

Exit codes:
  0  all is accepted, or there was nothing to accept
  1  the log is not intact, it has changed since you got the code, or the secret is missing
  2  wrong usage, or an invalid setting
  3  the store is unavailable";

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

pub(super) async fn run(arguments: &AcceptArguments) -> Result<(), Failure> {
    let reason = terminal::valid_reason(&arguments.reason)?;
    let retention = retention(&arguments.verify)?;
    let (driver, location) = open_store::open(&arguments.verify.store, Absent::Tell).await?;
    let log = open_store::audit_log(&driver, &arguments.verify.store)?;

    if log.lacks_secret().await.map_err(|error| Failure::Unreachable(format!("{error}.")))? {
        return Err(Failure::NotDone(format!(
            "Nothing was accepted, because the audit log in {location} is signed and this command \
             has no secret. Set LATCHKEY_SECRET or LATCHKEY_SECRET_FILE."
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
                ..audit_entry(&driver, &open_store::actor(), Action::AcceptAudit)
            };
            log.accept(verified, entry).await.map_err(|error| {
                Failure::Unreachable(format!(
                    "{error}. Run `latchkey audit verify` to see what is left to accept."
                ))
            })?;
        }
        Integrity::NotCovered => {
            return Err(Failure::NotDone(format!(
                "This code does not fit the audit log in {location}, so nothing was accepted. The \
                 log has changed, or your settings differ. Run `latchkey audit verify` again, and \
                 check its findings."
            )));
        }
        Integrity::NotIntact => {
            return Err(Failure::NotDone(format!(
                "The audit log in {location} is not intact, so nothing was accepted. \
                 `latchkey audit verify` lists the flaws."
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
