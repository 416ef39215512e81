//! Compares two versions. A fact is a line such as `latchkey keys list --wide`.

use std::collections::BTreeSet;

pub(crate) type Facts = BTreeSet<String>;

/// The fact that `names` are all that you must pass to `place`.
pub(crate) fn needs(place: &str, names: impl Iterator<Item = impl AsRef<str>>) -> String {
    names.fold(format!("{place} needs:"), |fact, name| fact + " " + name.as_ref())
}

/// The facts of `released` that are no longer true.
pub(crate) fn missing(released: &Facts, today: &Facts) -> Facts {
    released.difference(today).filter(|fact| !is_relaxed(fact, today)).cloned().collect()
}

/// The values that `today` adds to members of released responses. A strict client rejects such a response whole.
pub(crate) fn added_values(released: &Facts, today: &Facts) -> Facts {
    let mut added = Facts::new();
    for fact in today.difference(released) {
        let Some((place, _value)) = fact.split_once(" = ") else { continue };
        let member = place.split(' ').nth(2).unwrap_or_default();
        // Errors have no status here. `docs/api.md` tells programs to expect new codes, findings and notes.
        let is_finding = member.ends_with("findings[].kind") || member.ends_with("notes[].kind");
        let is_closed = member.starts_with(char::is_numeric) && !is_finding;
        if is_closed && released.contains(place) {
            added.insert(fact.clone());
        }
    }
    added
}

/// Whether `fact` is a limit, and this version accepts more.
fn is_relaxed(fact: &str, today: &Facts) -> bool {
    let Some((subject, old)) = fact.split_once(':') else { return false };
    let start = format!("{subject}:");
    let new: Vec<_> =
        today.range(start.clone()..).map_while(|it| it.strip_prefix(&start)).collect();
    let number = |text: &str| text.trim().parse::<f64>().unwrap();
    let was_needed = |name| old.split_whitespace().any(|it| it == name);
    match subject.rsplit(' ').next().unwrap() {
        "needs" => new.iter().any(|it| it.split_whitespace().all(was_needed)),
        "minimum" | "minLength" | "minItems" => new.iter().all(|it| number(it) <= number(old)),
        "maximum" | "maxLength" | "maxItems" => new.iter().all(|it| number(it) >= number(old)),
        _ => false,
    }
}

/// The `breaks` that have no exception.
///
/// An exception is a part of a fact, with backticks around a name. It counts only if the `changelog` has that name.
pub(crate) fn unexplained(mut breaks: Facts, exceptions: &str, changelog: &str) -> Facts {
    for exception in exceptions.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let name = exception.split('`').nth(1).expect("an exception has a name in backticks");
        if changelog.contains(&format!("`{name}`")) {
            let (part, before) = (exception.replace('`', ""), breaks.len());
            breaks.retain(|fact| !fact.contains(&part));
            assert!(breaks.len() < before, "remove the unused exception {exception}");
        }
    }
    breaks
}

#[test]
fn an_exception_counts_only_if_the_changelog_names_it() {
    let lost = || Facts::from(["latchkey keys list --wide".to_owned()]);
    assert_eq!(unexplained(lost(), "list `--wide`", "--wide is gone"), lost());
    assert_eq!(unexplained(lost(), "# list `--wide`", "`--wide` is gone"), lost());
    assert!(unexplained(lost(), "list `--wide`", "`--wide` is gone").is_empty());
}
