//! `latchkey status`.

use latchkey_api::overview::status::{Finding, Status};
use latchkey_api::text::many;

use super::shared::arguments::ServerArguments;
use super::shared::failure::Failure;
use super::shared::http::{ApiResponse, Client};
use crate::output::{print, print_json};
use crate::text;

pub(crate) fn run(server: &ServerArguments) -> Result<(), Failure> {
    let ApiResponse { text, body: status } = Client::new(server)?.get::<Status>("/status", &())?;
    if server.json {
        print_json(&text);
    } else {
        print(&lines(&status));
    }
    if status.must_act {
        let findings = many(status.findings.len() as u64, "finding");
        return Err(Failure::NotDone(format!("You must act: {findings}.")));
    }
    Ok(())
}

fn lines(status: &Status) -> String {
    let finding = |finding: &Finding| {
        let level = if finding.is_urgent { "URGENT" } else { "ACT" };
        let (what, remedy) = (text::shown(&finding.text), text::shown(&finding.remedy));
        format!("{level:6}  {what}.\n        {remedy}\n")
    };
    let note = |note: &Finding| format!("NOTE    {}.\n", text::shown(&note.text));
    let all_clear =
        (!status.must_act).then(|| "All clear. Nothing needs your attention.\n".to_owned());
    let findings = status.findings.iter().map(finding);
    all_clear.into_iter().chain(findings).chain(status.notes.iter().map(note)).collect()
}
