//! The checks for requests that do not succeed, but may be harmless: the service's own 4xx,
//! declines, stopped duplicates, redirects, and the errors of callers that may be bots.
//!
//! Many APIs have such requests all day, so no fixed share is too high. They are urgent if they
//! have replaced all successes, or if Latchkey's own errors have replaced a part of them.
//! Any other rise is a note, which shows both ratios.

use latchkey_api::results::RequestResult::{Abandoned, ClientUnknown};
use latchkey_state::statistics::Statistic;

use super::Level;
use super::clients::{Client, Setback};
use super::measures::{Mix, new_today, partial_replacement, replacement, rise, rollout};
use super::series::Series;
use super::summary::{ByClient, Failing, describe_kinds, may_be_error};
use super::traffic::RuleTraffic;

/// Requests that are judged together. Groups are judged apart, so that everyday declines do not
/// hide new 4xx.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Group {
    /// The service's own 4xx.
    Refusals,
    Declines,
    /// Errors that no caller can have caused, such as a 5xx.
    Faults,
    HangUps,
    /// One error of the gateway, one kind of stopped duplicates, or redirects.
    Single(Statistic),
}

/// If a client's authentication breaks, its failures no longer have its name.
const LOST_NAMES: Group = Group::Single(Statistic::Result(ClientUnknown));

impl Group {
    fn requests_of(self, client: &Client) -> Series {
        match self {
            Self::Refusals => client.refused(),
            Self::Declines => client.declined(),
            Self::Faults => client.faults(),
            Self::HangUps => client.abandoned(),
            Self::Single(what) => client.of(&[what]),
        }
    }

    fn is_rejection(self) -> bool {
        matches!(self, Self::Single(what) if Setback::of(what) == Some(Setback::Rejection))
    }

    /// Whether the statistic `what` can count a request of this group.
    fn may_count_as(self, what: Statistic) -> bool {
        use Statistic::{NotDone, ObservedFailed, RefusedByService, Unknown};
        match self {
            Self::Refusals => matches!(what, RefusedByService | NotDone | Unknown | ObservedFailed),
            Self::Declines => Setback::of(what) == Some(Setback::Decline),
            Self::Faults => may_be_error(what),
            Self::HangUps => what == Statistic::Result(Abandoned),
            Self::Single(single) => what == single,
        }
    }

    fn describe<'a>(self, level: Level, since_s: u64, by_client: &ByClient<'a>) -> Failing<'a> {
        describe_kinds(level, since_s, by_client, |what| self.may_count_as(what))
    }
}

impl RuleTraffic {
    /// A finding or a note for each group that has risen.
    pub(super) fn rises(&self, now_s: u64) -> Vec<Failing<'_>> {
        let mut groups = vec![Group::Refusals, Group::Declines, Group::Faults, Group::HangUps];
        for what in self.kinds() {
            if matches!(Setback::of(what), Some(Setback::Rejection | Setback::Harmless)) {
                groups.push(Group::Single(what));
            }
        }
        groups.into_iter().filter_map(|group| self.rise_of(group, now_s)).collect()
    }

    fn rise_of(&self, group: Group, now_s: u64) -> Option<Failing<'_>> {
        let (all, by_client) = self.count(|client| group.requests_of(client));
        let all = Series::sum_of([&all, &group.requests_of(&self.dropped_clients)]);
        // Redirects count among the `successes`, so compare them only with the sure ones.
        let is_redirect = group == Group::Single(Statistic::Redirected);
        let successes = if is_redirect { &self.sure_successes } else { &self.successes };

        let mut replaceable = vec![successes];
        if group == LOST_NAMES {
            replaceable.extend(self.successes_of_regular_clients());
        }
        let replaced_at_once = replaceable.iter().find_map(|good| replacement(&all, good, now_s));
        if let Some(since_s) = replaced_at_once.or_else(|| rollout(&all, successes, now_s)) {
            return Some(group.describe(Level::Urgent, since_s, &by_client));
        }

        if group.is_rejection()
            && let Some(since_s) = partial_replacement(&all, successes, now_s)
        {
            return Some(group.describe(Level::Urgent, since_s, &by_client));
        }

        if let Some(since_s) = rise(&all, successes, now_s) {
            return Some(self.note(group, since_s, &all, &by_client));
        }
        if group == LOST_NAMES
            && let Some(since_s) = new_today(&all, successes, now_s)
        {
            return Some(self.note(group, since_s, &all, &by_client));
        }

        // A small client's rise is lost in the rule's sums.
        for entry @ (client, own) in &by_client {
            if let Some(since_s) = rise(own, &client.successes, now_s) {
                return Some(self.note(group, since_s, own, std::slice::from_ref(entry)));
            }
        }
        None
    }

    /// The note for these `requests`, with their ratio before they rose at `since_s`.
    fn note<'a>(
        &self,
        group: Group,
        since_s: u64,
        requests: &Series,
        by_client: &ByClient<'a>,
    ) -> Failing<'a> {
        let before = Mix::of(requests, &self.sure_successes, &(0..since_s));
        Failing { before: Some(before), ..group.describe(Level::Note, since_s, by_client) }
    }
}
