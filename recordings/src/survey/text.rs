//! Prints the result of `latchkey check --requests` without rules: the recorded calls that could pay, and next steps.

use std::fmt;

use super::{Response, SameParts, Survey, SurveyedCall};

const SHOWN_PARTS_MAX: usize = 40;

const NEXT_STEPS: &str = "\
A recording cannot show which call moves the money. Look for the call whose response tells a decline from a payment.
  Name that call in `paths` and `match`. A rule guards POST and PATCH, unless `match.methods` names others.
  A part that is the same within one purchase only can name the order, in `once_per`.
  Otherwise name the session in `one_at_a_time`. Add `cooldown_s`, unless your shop refuses a repeat itself.
  Put what marks a decline under `outcomes.declined`.
Then try your rule: latchkey check rules.json --requests FILE. See docs/recording.md.";

impl fmt::Display for Survey {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.calls.is_empty() {
            return writeln!(
                to,
                "No call of this recording could pay. Turn on \"Keep log\" in your browser, and record the purchase again."
            );
        }
        writeln!(to, "Calls that could pay:\n")?;
        self.calls.iter().try_for_each(|call| writeln!(to, "{call}"))?;
        self.notes.iter().try_for_each(|note| writeln!(to, "{note}\n"))?;
        writeln!(to, "{NEXT_STEPS}")
    }
}

impl fmt::Display for SurveyedCall {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(to, "{} at {}: entry {}", self.request, self.host, list(&self.entries))?;
        for SameParts { entries, parts } in &self.same_parts {
            let groups: Vec<_> = entries.iter().map(|group| list(group)).collect();
            let which = if entries[0] == self.entries {
                "all".to_owned()
            } else {
                groups.join(", and in ")
            };
            writeln!(to, "  the same in {which}: {}", list(parts))?;
        }
        for Response { entry, condition, lacks_body } in &self.responses {
            let mut parts: Vec<_> = condition.iter().collect();
            // Values say more than the mere presence of a field.
            parts.sort_by_key(|(name, value)| {
                (
                    *name != "status",
                    value.get("present").map(|is_present| is_present == false),
                    name.len(),
                )
            });
            let parts: Vec<_> =
                parts.iter().map(|(name, value)| format!("{name:?}: {value}")).collect();
            writeln!(
                to,
                "  response {entry}: {{{}}}{}",
                list(&parts),
                if *lacks_body { ", whose body was not recorded" } else { "" }
            )?;
        }
        Ok(())
    }
}

fn list(items: &[impl ToString]) -> String {
    let shown: Vec<_> = items.iter().take(SHOWN_PARTS_MAX).map(ToString::to_string).collect();
    match items.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more in --json", shown.join(", ")),
    }
}
