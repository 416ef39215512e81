//! The time windows that you can choose for charts, and the choices that the URL keeps.

use std::ops::Range;

use latchkey_api::statistics::{HISTORY_MINUTES, span_s};
use serde::{Deserialize, Serialize};

/// The windows that you can choose, in minutes.
pub const WINDOWS: [(u64, &str); 5] =
    [(15, "15 min"), (60, "1 h"), (DAY, "24 h"), (7 * DAY, "7 days"), (HISTORY_MINUTES, "30 days")];

/// A day, in minutes. The server's lists of keys and requests reach back no further.
pub const DAY: u64 = 1_440;

/// What a page with charts shows, in its tables and figures too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChartQuery {
    /// The last minutes; 15 by default.
    pub minutes: Option<u64>,
    /// Only requests of this rule.
    pub rule: Option<String>,
    /// Only requests of this client.
    pub client: Option<String>,
    /// When the time begins that you zoomed in on, in s since the Unix epoch.
    pub from: Option<u64>,
    /// When it ends.
    pub to: Option<u64>,
}

// === impl ChartQuery ===

impl ChartQuery {
    /// Whether the server has such a window, and the time ends after it begins.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.minutes.is_none_or(|minutes| (1..=HISTORY_MINUTES).contains(&minutes))
            && !self.shown().is_empty()
    }

    /// The time that you zoomed in on, or else all of it.
    fn shown(&self) -> Range<u64> {
        self.from.unwrap_or(0)..self.to.unwrap_or(u64::MAX)
    }

    /// The window to load, in minutes: the shortest of [`WINDOWS`] that covers the chosen minutes,
    /// and reaches back to the time that you zoomed in on.
    #[must_use]
    pub fn window(&self, now_s: u64) -> u64 {
        let covers = |minutes: &u64| {
            // A window ends with the span that has begun last.
            let span_s = span_s(*minutes);
            let start_s = (now_s - now_s % span_s + span_s).saturating_sub(minutes * 60);
            *minutes >= self.minutes.unwrap_or(0) && self.from.is_none_or(|from| from >= start_s)
        };
        WINDOWS.map(|(minutes, _)| minutes).into_iter().find(covers).unwrap_or(HISTORY_MINUTES)
    }

    /// The same query with the time that the server counts: whole spans of the window.
    #[must_use]
    pub fn rounded(&self, now_s: u64) -> Self {
        let span_s = span_s(self.window(now_s));
        Self {
            from: self.from.map(|from| from - from % span_s),
            to: self.to.map(|to| to.checked_next_multiple_of(span_s).unwrap_or(to)),
            ..self.clone()
        }
    }

    /// Whether the server no longer has the time that you zoomed in on.
    #[must_use]
    pub fn is_gone(&self, now_s: u64) -> bool {
        self.to.is_some_and(|to| now_s.saturating_sub(to) > HISTORY_MINUTES * 60)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_to_a_time_still_works_when_the_time_has_left_the_window() {
        let query = ChartQuery { from: Some(6_000), to: Some(6_060), ..ChartQuery::default() };
        assert_eq!(query.window(6_899), 15);
        assert_eq!(query.window(6_900), 60);
        assert_eq!(query.window(9_601), 1_440);
        assert_eq!(query.window(92_401), 10_080);
        assert_eq!([2_598_060, 2_598_061].map(|now_s| query.is_gone(now_s)), [false, true]);
        assert_eq!(ChartQuery::default().window(6_900), 15);
        assert_eq!(ChartQuery { minutes: Some(60), ..query }.window(6_899), 60);
    }

    #[test]
    fn a_time_grows_to_whole_spans_of_its_window() {
        let query = ChartQuery { from: Some(7_275), to: Some(7_321), ..ChartQuery::default() };
        let rounded = |minutes| ChartQuery { minutes, ..query.clone() }.rounded(7_400).shown();
        assert_eq!(rounded(None), 7_270..7_330);
        assert_eq!(rounded(Some(DAY)), 7_260..7_380);
        assert_eq!(rounded(Some(7 * DAY)), 7_200..10_800);
    }
}
