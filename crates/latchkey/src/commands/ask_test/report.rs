//! Prints the result of `latchkey ask-test`: each check's verdict on the user's service, and the
//! requests to undo.

use std::fmt::Write as _;

use serde::Serialize;

use super::findings::{CheckFinding, CheckVerdict};
use super::service::{Effect, Payment};
use crate::commands::shared::failure::EXIT_NOT_DONE;
use crate::commands::shared::table::Table;
use crate::output::{print, print_json};
use crate::text;

/// Exit code if no check has failed, but one has proved nothing. That includes a service that
/// cannot be reached.
const EXIT_NOT_PROVEN: u8 = 3;

const RESPONSE_CHARACTERS_MAX: usize = 60;

const NOT_TESTED: [&str; 3] = [
    "A rollback to a version that stores no keys. Its requests would later get `not_done`, and run \
     twice. Leave `ask` before such a rollback.",
    "Effects that your service does not report, such as a call to another system before a refusal. \
     Compare the list of requests with your service's records.",
    "A lag or a race that shows only under load, or with more instances than this service has.",
];

#[derive(Serialize)]
pub(super) struct Report {
    verdict: CheckVerdict,
    checks: Vec<CheckFinding>,
    payments: Vec<Payment>,
    not_tested: [&'static str; 3],
}

impl Report {
    pub(super) fn new(checks: Vec<CheckFinding>, payments: Vec<Payment>) -> Self {
        let verdict =
            checks.iter().map(|check| check.verdict).max().unwrap_or(CheckVerdict::NotProven);
        Self { verdict, checks, payments, not_tested: NOT_TESTED }
    }

    pub(super) const fn exit_code(&self) -> u8 {
        match self.verdict {
            CheckVerdict::Passed => 0,
            CheckVerdict::NotProven => EXIT_NOT_PROVEN,
            CheckVerdict::Failed => EXIT_NOT_DONE,
        }
    }

    pub(super) fn print(&self, as_json: bool) {
        if as_json {
            print_json(&serde_json::to_string_pretty(self).unwrap_or_default());
            return;
        }
        let not_tested = NOT_TESTED.map(|what| format!("  * {what}\n")).concat();
        print(&format!(
            "\n{}\n{}\nThis command cannot test:\n{not_tested}\n{}\n",
            self.payment_lines(),
            self.check_lines(),
            self.summary()
        ));
    }

    fn check_lines(&self) -> String {
        let mut lines = String::new();
        let mut previous = "";
        for CheckFinding { check, verdict, detail, mistake } in &self.checks {
            let verdict = match verdict {
                CheckVerdict::Passed => "passed",
                CheckVerdict::NotProven => "NOT PROVEN",
                CheckVerdict::Failed => "FAILED",
            };

            let mut add = |head: &str, text: &str| {
                let _infallible = writeln!(lines, "{head:12}{text}");
            };
            add(verdict, check.title());
            if !detail.is_empty() {
                add("", if detail == previous { "As above." } else { detail });
            }
            previous = detail;
            if let Some(mistake) = mistake {
                add("  Mistake:", mistake.name());
                add("  Change:", mistake.remedy());
            }
        }
        lines
    }

    fn payment_lines(&self) -> String {
        let mut table = Table::new(&["RAN", "KEY", "ATTEMPT", "VALUES", "STATUS", "RESPONSE"]);
        for payment in &self.payments {
            let paid = match payment.effect {
                Effect::Paid => "yes",
                Effect::Unclear => "maybe",
                Effect::Refused | Effect::NotSent => "no",
            };
            table.add([
                paid.to_owned(),
                payment.key.clone(),
                payment.attempt.to_string(),
                payment.values.join(" "),
                payment.status.map(|status| status.to_string()).unwrap_or_default(),
                text::cut(&payment.response, RESPONSE_CHARACTERS_MAX),
            ]);
        }
        if self.payments.is_empty() { "No request was sent.\n".to_owned() } else { table.lines() }
    }

    fn summary(&self) -> String {
        let checks = |verdict| self.checks.iter().filter(|check| check.verdict == verdict).count();
        let payments =
            |effect| self.payments.iter().filter(|payment| payment.effect == effect).count();

        let all = self.checks.len();
        let result = match self.verdict {
            CheckVerdict::Passed => format!("All {all} checks passed."),
            CheckVerdict::NotProven => format!(
                "{} of {all} checks proved nothing. Do not rely on this endpoint yet.",
                checks(CheckVerdict::NotProven)
            ),
            CheckVerdict::Failed => format!(
                "{} of {all} checks failed. Do not use `on_ambiguous: ask` with this endpoint.",
                checks(CheckVerdict::Failed)
            ),
        };

        match (payments(Effect::Paid), payments(Effect::Unclear)) {
            (0, 0) => format!("{result} No request ran."),
            (paid, 0) => format!("{result} Requests to undo: {paid}."),
            (paid, unclear) => {
                format!("{result} Requests to undo: {paid}, and maybe {unclear} more.")
            }
        }
    }
}
