//! Reads the requests of the last minutes for the status.

use std::collections::BTreeMap;

use latchkey_api::statistics::{Span, Sums};
use latchkey_state::statistics::{Counted, Width, each};

use super::errors::RecentResults;
use super::unguarded::{Traffic, UNGUARDED_MIN};
use crate::Admin;
use crate::auth::scope::Scope;
use crate::http::problem::ApiResult;
use crate::statistics::add_counted;

/// How far the status looks back.
pub(super) const RECENT_MINUTES: u64 = 15;

/// The requests of the last [`RECENT_MINUTES`].
#[derive(Default)]
pub(super) struct Recent {
    pub(super) now_s: u64,
    /// The sums of all rules, for each ten seconds.
    pub(super) spans: Vec<Span>,
    pub(super) results: RecentResults,
    /// The rest of the day, by minute. It is only read if many requests pass unguarded.
    pub(super) day: Vec<Traffic>,
}

impl Recent {
    pub(super) async fn read(admin: &Admin, scope: &Scope) -> ApiResult<Self> {
        let (now_s, (_, window)) =
            (admin.statistics.now_s(), admin.statistics.window(RECENT_MINUTES));
        let (mut sums, mut results) = (BTreeMap::<u64, Sums>::new(), RecentResults::default());
        let add = |counted: Counted<'_>| {
            if scope.has(counted.namespace) {
                add_counted(sums.entry(counted.at_s).or_default(), &counted);
                results.add_counted(&counted, now_s);
            }
        };
        each(&admin.driver, window.clone(), add).await?;
        let span =
            |(start_s, sums)| Span { start_s, rule: String::new(), client: String::new(), sums };
        let mut recent =
            Self { now_s, spans: sums.into_iter().map(span).collect(), results, day: Vec::new() };
        if recent.last_minute().unguarded() >= UNGUARDED_MIN {
            let add = |minute: &Span| {
                if minute.start_s < window.start {
                    recent.day.push(Traffic::of(&minute.sums, Width::Minute.seconds()));
                }
            };
            admin.statistics.minutes_of_the_day(scope, add).await?;
        }
        Ok(recent)
    }

    pub(super) const fn is_in_last_minute(&self, at_s: u64) -> bool {
        at_s + 60 >= self.now_s
    }

    pub(super) fn last_minute(&self) -> Traffic {
        let mut sums = Sums::default();
        for span in self.spans.iter().filter(|span| self.is_in_last_minute(span.start_s)) {
            sums.join(&span.sums);
        }
        Traffic::of(&sums, Width::Minute.seconds())
    }

    /// The spans before the last minute, the oldest first.
    pub(super) fn earlier(&self) -> Vec<Traffic> {
        let spans = self.spans.iter().filter(|span| !self.is_in_last_minute(span.start_s));
        let spans = spans.map(|span| Traffic::of(&span.sums, Width::TenSeconds.seconds()));
        self.day.iter().copied().chain(spans).collect()
    }
}
