//! The time windows that you can choose for charts, and the choices that the URL keeps.

use std::ops::Range;

use latchkey_api::statistics::HISTORY_MINUTES;
use serde::{Deserialize, Serialize};

/// The windows that you can choose, in minutes.
pub const WINDOWS: [(u64, &str); 5] =
    [(15, "15 min"), (60, "1 h"), (DAY, "24 h"), (7 * DAY, "7 days"), (HISTORY_MINUTES, "30 days")];

/// A day, in minutes. The server's lists of keys and requests reach back no further.
pub const DAY: u64 = 1_440;

/// What the charts show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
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
    /// The time that you zoomed in on, or else all of it.
    #[must_use]
    pub fn shown(&self) -> Range<u64> {
        self.from.unwrap_or(0)..self.to.unwrap_or(u64::MAX)
    }

    /// The window to load, in minutes: the shortest of [`WINDOWS`] that covers the chosen minutes,
    /// and reaches back to the time that you zoomed in on.
    #[must_use]
    pub fn window(&self, now_s: u64) -> u64 {
        let age = self.from.map_or(0, |from| now_s.saturating_sub(from).div_ceil(60));
        let wanted = self.minutes.unwrap_or(0).max(age);
        let windows = WINDOWS.map(|(minutes, _)| minutes);
        windows.into_iter().find(|minutes| *minutes >= wanted).unwrap_or(HISTORY_MINUTES)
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
        assert_eq!(query.window(6_900), 15);
        assert_eq!(query.window(6_901), 60);
        assert_eq!(query.window(9_601), 1_440);
        assert_eq!(query.window(92_401), 10_080);
        assert_eq!([2_598_060, 2_598_061].map(|now_s| query.is_gone(now_s)), [false, true]);
        assert_eq!(ChartQuery::default().window(6_900), 15);
        assert_eq!(ChartQuery { minutes: Some(60), ..query }.window(6_900), 60);
    }
}
