//! Whether two operators' names are one person, so that nobody approves their own change under a
//! look-alike name. Also builds the names of services and of users of single sign-on.

use latchkey_api::text::is_unseen;
use unicode_normalization::UnicodeNormalization as _;
use unicode_security::skeleton;

/// What stands between the name of a user of single sign-on and their id at the provider.
const SSO_MARK: &str = " (SSO ";

/// How the name of a service ends that has answered a question. No token can have it.
const SERVICE_MARK: &str = " (asked by Latchkey)";

/// It prints nothing, but Unicode calls it neither white space nor ignorable.
const BRAILLE_BLANK: char = '\u{2800}';

/// The name of a user of single sign-on. Users can change their names, and a token can have the
/// same one, so it includes their `id` at the provider.
pub(crate) fn of_sso_user(name: &str, id: &str) -> String {
    format!("{name}{SSO_MARK}{id})")
}

/// The name of the `service` that answers the questions about the keys of `rule`.
pub(crate) fn of_service(service: &str, rule: &str) -> String {
    format!("{service} for {rule}{SERVICE_MARK}")
}

/// Whether [`of_service`] has made this name.
pub(crate) fn is_service(name: &str) -> bool {
    name.ends_with(SERVICE_MARK)
}

/// Whether a reader of the audit log could take this name for that of a service.
pub(super) fn looks_like_service(name: &str) -> bool {
    by_case(name).contains(&by_case(SERVICE_MARK))
        || by_shape(name).contains(&by_shape(SERVICE_MARK))
}

/// The provider's id in the name of a user of single sign-on.
pub(super) fn sso_id(name: &str) -> Option<&str> {
    let (_, id) = name.strip_suffix(')')?.rsplit_once(SSO_MARK)?;
    Some(id)
}

/// Whether a reader of the audit log would take both names for one person, or the provider does.
///
/// `anna` is also `Anna`, `anna` with a zero-width space, and `anna` with a Cyrillic first letter.
pub(crate) fn is_same_person(first: &str, second: &str) -> bool {
    if sso_id(first).is_some() && sso_id(first) == sso_id(second) {
        return true;
    }
    // Case and shape need two comparisons: `IDA` is `ida` by its case, and `lDA` by its shape.
    by_case(first) == by_case(second) || by_shape(first) == by_shape(second)
}

/// The [`shape`] of `name` after it is put in lower case: `IDA` equals `ida`.
fn by_case(name: &str) -> String {
    shape(&name.to_lowercase())
}

/// The same, but look-alike letters are merged first: `IDA` equals `lDA`, with a small L.
fn by_shape(name: &str) -> String {
    shape(&shape(name).to_lowercase())
}

/// Whether a reader cannot see `character`, or cannot tell it from a space.
pub(super) fn is_invisible(character: char) -> bool {
    // A skeleton leaves out what Unicode calls default ignorable, such as a soft hyphen.
    let is_ignorable = skeleton(&character.to_string()).next().is_none();
    let is_other_space = character.is_whitespace() && character != ' ';
    is_ignorable || is_other_space || is_unseen(character) || character == BRAILLE_BLANK
}

/// A text that is equal for names that look alike: the skeleton of Unicode Technical Standard 39,
/// without spaces.
fn shape(name: &str) -> String {
    let visible: String =
        name.nfkc().filter(|character| *character != ' ' && !is_invisible(*character)).collect();
    skeleton(&visible).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_look_alike_are_one_person() {
        for (first, second) in [
            ("anna", " ANNA "),
            ("anna", "an\u{200b}na"),
            ("anna", "an\u{ad}na\u{3164}\u{2800}\u{e0041}"),
            ("anna", "\u{430}nn\u{430}"),
            ("anna", "A\u{39d}\u{39d}A"),
            ("anna", "\u{ff41}\u{ff4e}\u{ff4e}\u{ff41}"),
            ("anna berg", "anna\u{a0} berg"),
            ("ren\u{e9}", "rene\u{301}"),
            ("bill", "BiII"),
            ("ida", "IDA"),
            ("anna (SSO 17)", "bert (SSO 17)"),
        ] {
            assert!(is_same_person(first, second), "{first:?} and {second:?}");
            assert!(is_same_person(second, first), "{second:?} and {first:?}");
        }
    }

    #[test]
    fn names_that_look_different_are_two_people() {
        for (first, second) in [
            ("anna", "anne"),
            ("ops-1", "ops-2"),
            ("李明", "李朋"),
            ("anna (SSO 17)", "anna (SSO 18)"),
        ] {
            assert!(!is_same_person(first, second), "{first:?} and {second:?}");
        }
    }
}
