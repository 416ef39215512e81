use super::*;
use crate::generated::assert_table;

#[test]
fn explain_knows_each_name_that_the_program_can_print() {
    let entries: Vec<_> = topics().into_iter().flat_map(|topic| topic.entries).collect();
    let mut names: Vec<_> = include_str!("../../../../deploy/status-alerts.yaml")
        .split("- alert: ")
        .skip(1)
        .filter_map(|rest| rest.lines().next())
        .collect();
    assert!(names.contains(&"LatchkeyUrgentFinding"));
    names.extend(
        RequestResult::ALL.into_iter().filter(|result| result.is_error()).map(RequestResult::name),
    );
    names.extend(Kind::ALL.map(Kind::slug).into_iter().chain(Code::all().map(Code::name)));
    names.extend(
        FindingKind::all().map(FindingKind::name).chain(DoubtKind::all().map(DoubtKind::name)),
    );
    names.extend(
        Lint::ALL
            .iter()
            .map(|lint| lint.id())
            .chain(verdict::FindingKind::all().map(|kind| kind.name())),
    );
    let schema: serde_json::Value =
        serde_json::from_str(include_str!("../../../../docs/filter.schema.json")).unwrap();
    let mut names: Vec<_> = names.into_iter().map(str::to_owned).collect();
    for object in [&schema, &schema["$defs"]["Rule"]] {
        names.extend(object["properties"].as_object().unwrap().keys().cloned());
    }
    for name in names {
        assert!(
            entries.iter().any(|entry| entry.name == name),
            "`latchkey explain` does not know {name}"
        );
    }
    for Entry { name, meaning, remedy } in entries {
        assert!(
            [meaning, remedy].iter().all(|text| !text.is_empty() && !plain(text).contains("](")),
            "{name}"
        );
    }
}

#[test]
fn the_manual_has_the_errors() {
    let errors = Kind::ALL.map(|kind| {
        let (statuses, meaning) = (kind.statuses(), kind.meaning());
        let retryable = if kind == Kind::OutcomeUnknown {
            "depends".to_owned()
        } else {
            crate::text::yes_no(kind.retryable())
        };
        [format!("`{}`", kind.slug()), statuses.to_owned(), retryable, meaning.to_owned()]
    });
    assert_table(
        "problems.md",
        "gateway_errors",
        ["`code`", "status", "retryable", "meaning"],
        errors,
    );
}

#[test]
fn the_checklist_and_the_rules_give_the_same_advice_on_503() {
    assert!(Item::Shedding.remedy().starts_with(latchkey_core::config::ADVICE_ON_503));
}
