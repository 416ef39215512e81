//! Formats the preview of `latchkey keys settle`: how the server has read a payment provider's
//! export, and what each line would do to its key.

use std::path::Path;
use std::time::Duration;

use latchkey_api::keys::requests::listing;
use latchkey_api::settlements::{
    ALL_LINES, EXPORTED_NOW, MatchBy, MissingChoice, SettleChoices, SettlementPreview, action_label,
};

use crate::commands::shared::table::Table;
use crate::text;

/// A file that is older than this was hardly exported "now".
const FRESH_FILE_AGE: Duration = Duration::from_secs(600);

const NO_RESULTS: &str = "No column has the lines' results. Name one with --column. If \
    the file lists only finished work, add --all-paid.";

/// How to name the keys as `choices` do.
pub(super) fn flag(choices: &SettleChoices) -> String {
    let name = match choices.by {
        MatchBy::Label => "label",
        MatchBy::Key => "key",
        MatchBy::UpstreamKey => "upstream-key",
    };
    text::shown(&format!("--{name} '{}'", choices.template))
}

/// The summary comes after the table, so that it stays on the screen.
pub(super) fn shown(preview: &SettlementPreview) -> String {
    let mut sample = Vec::new();
    if let Some(response) = &preview.sample {
        sample.push("The first paid key gets:".to_owned());
        sample.extend(response.lines().map(str::to_owned));
    }
    let advice: Vec<_> =
        preview.missing.iter().map(|choice| choice.text(advice).to_owned()).collect();

    let mut shown = paragraph(&reading(preview));
    if !preview.requests.is_empty() {
        shown += &(listing(&preview.requests) + "\n");
    }
    shown += &table(preview);
    for lines in [&preview.summary, &preview.notes, &sample, &advice] {
        shown += &paragraph(lines);
    }
    shown
}

/// A warning if you say that the file is from now, but it was saved a while ago.
pub(super) fn age_warning(path: &Path, choices: &SettleChoices) -> Option<String> {
    let age = path.metadata().ok()?.modified().ok()?.elapsed().ok()?;
    let is_stated_as_new = choices.exported_at.trim().eq_ignore_ascii_case(EXPORTED_NOW);
    (is_stated_as_new && age > FRESH_FILE_AGE).then(|| {
        format!(
            "Warning: you passed --exported-at now, but the file was saved {} ago. It cannot show \
             payments since then.",
            text::span(Duration::from_secs(age.as_secs()))
        )
    })
}

fn paragraph(lines: &[String]) -> String {
    let text: String = lines.iter().map(|line| text::shown(line) + "\n").collect();
    if text.is_empty() { text } else { text + "\n" }
}

/// How the server has read the file.
fn reading(preview: &SettlementPreview) -> Vec<String> {
    let choices = &preview.choices;
    let column = choices.column.as_deref().unwrap_or_default();
    let encoding = match choices.encoding.trim() {
        "" => String::new(),
        label => format!(" --encoding {label}"),
    };
    let name = flag(choices);
    let has_meanings = !choices.paid.is_empty() || !choices.unpaid.is_empty();
    let mut lines = if column.is_empty() && choices.paid == [ALL_LINES] {
        vec![format!("Read with: {name} --all-paid{encoding}")]
    } else if column.is_empty() && !has_meanings {
        vec![format!("Read with: {name}{encoding}"), NO_RESULTS.to_owned()]
    } else {
        let values = format!("Values: {}", counted(&preview.values));
        vec![format!("Read with: {name} --column '{column}'{encoding}"), values]
    };
    if let Some(types) = &preview.type_column {
        lines.push(format!("Types in '{}': {}", types.name, counted(&types.values)));
    }
    if let Some(times) = &preview.time_column {
        let zone = if times.has_zone { "" } else { ", in an unknown zone" };
        lines.push(format!("Times in '{}': such as {}{zone}", times.name, times.example));
    }
    if !choices.exported_at.is_empty() {
        lines.push(format!("Exported at: {}", choices.exported_at));
    }
    lines
}

fn counted(values: &[(String, usize)]) -> String {
    let values: Vec<_> =
        values.iter().map(|(value, lines)| format!("'{value}' ({lines})")).collect();
    values.join(", ")
}

fn table(preview: &SettlementPreview) -> String {
    if preview.rows.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&[
        "LINE",
        "ORDER",
        "VALUE",
        "LINE'S TIME",
        "CLIENT",
        "RULE",
        "REQUESTED",
        "ACTION",
        "DOUBT",
    ]);

    for row in &preview.rows {
        let key = row.key.as_ref();
        table.add([
            row.line.map(|number| number.to_string()).unwrap_or_default(),
            row.order.clone(),
            row.value.clone(),
            row.line_time.clone(),
            key.map(|key| key.client.clone()).unwrap_or_default(),
            key.map(|key| key.rule.clone()).unwrap_or_default(),
            key.map(|key| text::time(key.requested_at_us)).unwrap_or_default(),
            action_label(row.action, row.is_proposal).to_owned(),
            row.doubt.clone(),
        ]);
    }

    let more = match preview.rows_left_out {
        0 => String::new(),
        rows => format!("And {rows} more. To see all rows: --dry-run --output table.csv\n"),
    };
    format!("{}{more}\n", table.lines())
}

const fn advice(choice: MissingChoice) -> &'static str {
    match choice {
        MissingChoice::ExportedAt => {
            "To release keys, add --exported-at with the time of the export. For a new file, now \
             will do, unless the key has run again."
        }
        MissingChoice::TimeZone => {
            "The file does not name the zone of its times. If you know it, add --time-zone."
        }
        MissingChoice::Only => "Some lines look like refunds or fees. To select lines, add --only.",
        MissingChoice::Meaning => {
            "Some values have no meaning yet. Add --paid, --unpaid or --ignore for each."
        }
        MissingChoice::ClientOrRule => {
            "Several clients or rules use the same names. Add --client or --rule."
        }
    }
}
