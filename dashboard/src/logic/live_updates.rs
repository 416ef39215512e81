//! When to poll, and whether the page is up to date.
//!
//! Polling pauses while rows are selected or a dialog is open, so that rows do not move. After
//! failures it backs off, and the page shows the time of the last response. Times are in ms, by the
//! browser's clock.

use super::failure::Failure;

/// Polling slows down by this factor while the server sends events. It does not stop, because
/// events only have sums, which can hide a change.
const CONNECTED_FACTOR: u64 = 3;

/// The shortest time between two updates. Faster ones would be unreadable.
const SHOWN_EVERY_MS: u64 = 1_000;

/// The longest pause between two attempts.
const PAUSE_MAX_MS: u64 = 30_000;

/// Why polling is paused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pause {
    /// The user paused it.
    Wanted,
    /// Rows are selected.
    Selection,
    /// A dialog is open.
    Dialog,
    /// The page is hidden.
    Hidden,
}

/// Whether the page is up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The first response is still to come.
    Waiting,
    /// The page is up to date.
    Live,
    /// The last request has failed. The time is that of the last successful one, if any.
    Stale(Option<u64>, Failure),
    /// Polling is paused. The page shows data from this time.
    Paused(Option<u64>, Pause),
}

/// The state of polling.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// The usual time between requests.
    every_ms: u64,
    /// When the last successful request ended.
    answered_at: Option<u64>,
    /// When the last request ended, successful or not.
    ended_at: Option<u64>,
    /// Why the last request failed, and how many have failed in a row.
    failed: Option<(Failure, u32)>,
    /// The current reasons to pause, sorted.
    pauses: Vec<Pause>,
    /// Whether to poll once, even while paused.
    wanted_now: bool,
    /// Whether the server's event stream is connected.
    is_connected: bool,
    /// Whether that stream has reported a change since the last request began.
    has_news: bool,
}

// === impl Pause ===

impl Pause {
    /// In words.
    #[must_use]
    pub const fn why(self) -> &'static str {
        match self {
            Self::Wanted => "you paused it",
            Self::Selection => "rows are selected",
            Self::Dialog => "a dialog is open",
            Self::Hidden => "the page was hidden",
        }
    }
}

// === impl Connection ===

impl Connection {
    /// Polls every `every_ms`.
    #[must_use]
    pub fn every(every_ms: u64) -> Self {
        Self { every_ms, ..Self::default() }
    }

    /// Records that a request begins. A change that is reported from now on needs another request.
    pub fn asked(&mut self) {
        self.wanted_now = false;
        self.has_news = false;
    }

    /// A request has succeeded.
    pub fn answered(&mut self, now: u64) {
        self.answered_at = Some(now);
        self.ended_at = Some(now);
        self.failed = None;
    }

    /// Whether any request has succeeded yet.
    #[must_use]
    pub const fn has_answer(&self) -> bool {
        self.answered_at.is_some()
    }

    /// A request has failed.
    pub fn failed(&mut self, now: u64, failure: Failure) {
        let before = self.failed.as_ref().map_or(0, |(_, times)| *times);
        self.failed = Some((failure, before.saturating_add(1)));
        self.ended_at = Some(now);
    }

    /// Adds or removes a reason to pause.
    pub fn pause(&mut self, why: Pause, on: bool) {
        self.pauses.retain(|pause| *pause != why);
        if on {
            // Keep them sorted, because the page names only the first reason.
            let index = self.pauses.partition_point(|before| *before < why);
            self.pauses.insert(index, why);
        }
    }

    /// Whether it pauses for this reason.
    #[must_use]
    pub fn is_paused(&self, why: Pause) -> bool {
        self.pauses.contains(&why)
    }

    /// Sets whether the server sends events.
    pub fn set_connected(&mut self, on: bool) {
        self.is_connected = on;
    }

    /// The server has reported a change. Several at once cause one request.
    pub fn news(&mut self) {
        self.has_news = true;
    }

    /// Polls once as soon as possible, even while paused.
    pub fn ask_now(&mut self) {
        self.wanted_now = true;
    }

    /// Whether to poll now. Do not call it while a request is pending.
    #[must_use]
    pub fn is_due(&self, now: u64) -> bool {
        let Some(ended) = self.ended_at else { return true };
        if self.wanted_now {
            return true;
        }
        self.pauses.is_empty() && now >= ended.saturating_add(self.interval_ms())
    }

    /// How long to wait after the last request. Temporary failures double the wait each time, and
    /// any other failure gets the longest wait at once.
    fn interval_ms(&self) -> u64 {
        match &self.failed {
            None if self.has_news => self.every_ms.min(SHOWN_EVERY_MS),
            None if self.is_connected => self.every_ms.saturating_mul(CONNECTED_FACTOR),
            None => self.every_ms,
            Some((failure, _)) if !failure.may_pass() => PAUSE_MAX_MS,
            Some((_, times)) => {
                let factor = 1 << times.saturating_sub(1).min(5);
                self.every_ms.saturating_mul(factor).min(PAUSE_MAX_MS)
            }
        }
    }

    /// Whether the page is up to date. A failure outranks a pause.
    #[must_use]
    pub fn standing(&self) -> Standing {
        match (&self.failed, self.pauses.first(), self.answered_at) {
            (Some((failure, _)), _, at) => Standing::Stale(at, failure.clone()),
            (None, _, None) => Standing::Waiting,
            (None, Some(why), at) => Standing::Paused(at, *why),
            (None, None, Some(_)) => Standing::Live,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_poll_waits_for_the_last_response() {
        let mut it = Connection::every(2_000);
        assert!(it.is_due(0), "at once, at first");
        assert_eq!(it.standing(), Standing::Waiting);
        it.answered(10_000);
        assert!(!it.is_due(11_999));
        assert!(it.is_due(12_000));
        assert_eq!(it.standing(), Standing::Live);
    }

    #[test]
    fn failures_show_the_time_of_the_last_response_and_back_off() {
        let mut it = Connection::every(2_000);
        it.answered(0);
        let mut now = 0;
        for pause in [2_000, 4_000, 8_000, 16_000, 30_000, 30_000] {
            it.failed(now, Failure::Unreachable);
            assert_eq!(it.standing(), Standing::Stale(Some(0), Failure::Unreachable));
            assert!(!it.is_due(now + pause - 1), "{pause}");
            now += pause;
            assert!(it.is_due(now), "{pause}");
        }
        it.answered(now);
        assert_eq!(it.standing(), Standing::Live);
        assert!(it.is_due(now + 2_000));
    }

    #[test]
    fn it_pauses_until_the_last_reason_is_gone() {
        let mut it = Connection::every(1);
        it.answered(5);
        it.pause(Pause::Dialog, true);
        it.pause(Pause::Selection, true);
        it.pause(Pause::Selection, true);
        assert_eq!(it.standing(), Standing::Paused(Some(5), Pause::Selection));
        it.pause(Pause::Selection, false);
        assert_eq!(it.standing(), Standing::Paused(Some(5), Pause::Dialog));
        assert!(!it.is_due(1_000));
        it.pause(Pause::Dialog, false);
        assert!(it.is_due(1_000));
    }

    #[test]
    fn a_refresh_works_while_polling_is_paused() {
        let mut it = Connection::every(1);
        it.answered(0);
        it.pause(Pause::Wanted, true);
        it.ask_now();
        assert!(it.is_due(0));
        it.asked();
        it.answered(1);
        assert!(!it.is_due(1_000), "once");
    }

    #[test]
    fn a_change_during_a_request_needs_another_one() {
        let mut it = Connection::every(2_000);
        it.asked();
        it.ask_now();
        it.answered(0);
        assert!(it.is_due(0));
        it.asked();
        it.answered(100);
        assert!(!it.is_due(200));
    }

    #[test]
    fn events_cause_a_poll_soon_and_at_most_once_a_second() {
        let mut it = Connection::every(2_000);
        it.answered(0);
        it.set_connected(true);
        assert!(!it.is_due(5_999), "nothing was told");
        assert!(it.is_due(6_000), "a change may hide in sums");
        it.news();
        it.news();
        assert!(!it.is_due(999));
        assert!(it.is_due(1_000));
        it.asked();
        it.answered(1_000);
        assert!(!it.is_due(6_999), "once");
        it.set_connected(false);
        assert!(it.is_due(3_000));
    }

    #[test]
    fn events_cause_no_poll_during_a_pause_or_failure() {
        let mut it = Connection::every(2_000);
        it.answered(0);
        it.pause(Pause::Selection, true);
        it.news();
        assert!(!it.is_due(60_000));
        it.pause(Pause::Selection, false);
        it.failed(60_000, Failure::Unreachable);
        it.news();
        assert!(!it.is_due(61_999), "the pauses after failures hold");
    }
}
