//! Texts for people: ages, times, and clients' texts with control characters escaped.

use std::fmt::Write as _;
use std::time::{Duration, UNIX_EPOCH};

use latchkey_api::text::is_unseen;
pub(crate) use latchkey_api::text::shown;
use latchkey_core::time::StoreTime;

/// The last time with four digits for the year.
const LAST: StoreTime = StoreTime::from_unix_s(253_402_300_799);

/// The same JSON, with its remaining control characters escaped.
pub(crate) fn shown_json(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        // All of these are in the first plane, and in strings: JSON has them nowhere else.
        if is_unseen(character) && !character.is_ascii_whitespace() {
            let _infallible = write!(shown, "\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown
}

/// `text`, cut to a maximum number of characters.
pub(crate) fn cut(text: &str, most: usize) -> String {
    if text.chars().count() <= most {
        return text.to_owned();
    }
    text.chars().take(most.saturating_sub(1)).chain(['…']).collect()
}

/// How long something is, roughly: 3s, 4m, 2h, 5d.
pub(crate) fn span(duration: Duration) -> String {
    let seconds = duration.as_secs();
    match seconds {
        0..60 => format!("{seconds}s"),
        60..3_600 => format!("{}m", seconds / 60),
        3_600..86_400 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// How long ago `at` was.
pub(crate) fn age(at: StoreTime, now: StoreTime) -> String {
    span(now.since(at))
}

/// A time, in UTC: 2026-01-31T23:59:59Z.
pub(crate) fn time(at: StoreTime) -> String {
    let at = UNIX_EPOCH + Duration::from_micros(at.min(LAST).0);
    humantime::format_rfc3339_seconds(at).to_string()
}

/// A time for a command that selects keys: 2026-01-31T23:59:59.123456Z. One second can have many keys.
pub(crate) fn exact_time(at: StoreTime) -> String {
    let at = UNIX_EPOCH + Duration::from_micros(at.min(LAST).0);
    humantime::format_rfc3339_micros(at).to_string()
}

pub(crate) fn yes_no(yes: bool) -> String {
    if yes { "yes" } else { "no" }.to_owned()
}

/// The namespaces of a token or user.
pub(crate) fn namespaces(names: &[String]) -> String {
    if names.is_empty() { "all".to_owned() } else { names.join(", ") }
}

/// Digits of an identity in lists: enough to recognise it.
const IDENTITY_DIGITS: usize = 12;

/// The first digits of an identity.
pub(crate) fn short(identity: &str) -> String {
    identity.chars().take(IDENTITY_DIGITS).collect()
}

#[cfg(test)]
mod tests {
    use latchkey_core::time::SECOND;
    use latchkey_core::time::micros;

    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(shown("a\u{1b}[2Jb\r\n"), "a\\u{1b}[2Jb\\u{d}\\u{a}");
        assert_eq!(shown("\u{9b}31m \u{202e}x \u{7f}"), "\\u{9b}31m \\u{202e}x \\u{7f}");
        assert_eq!(shown("Größe 支付"), "Größe 支付");
    }

    #[test]
    fn json_says_the_same_without_control_characters() {
        let text = "{\n  \"key\": \"a\u{9b}b\u{7f}\u{202e}\"\n}\n";
        let safe = shown_json(text);
        assert!(safe.chars().all(|it| !is_unseen(it) || it == '\n'), "{safe}");
        let read = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(read(&safe), read(text));
    }

    #[test]
    fn spans_are_rough() {
        let found = [0, 3, 59, 60, 299, 3_600, 7_300, 86_399, 86_400, 500_000];
        let found = found.map(|seconds| span(seconds * SECOND));
        assert_eq!(found, ["0s", "3s", "59s", "1m", "4m", "1h", "2h", "23h", "1d", "5d"]);
        assert_eq!(
            age(StoreTime(micros(5 * SECOND)), StoreTime(micros(3 * SECOND))),
            "0s",
            "clocks are not always one"
        );
    }

    #[test]
    fn times_are_dates() {
        assert_eq!(time(StoreTime(micros(951_782_400 * SECOND))), "2000-02-29T00:00:00Z");
        assert_eq!(time(StoreTime(u64::MAX)), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn long_texts_are_cut() {
        assert_eq!(cut("abcdef", 4), "abc…");
        assert_eq!(cut("äöüß", 4), "äöüß");
    }
}
