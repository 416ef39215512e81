//! The checks by which the status page says that a service refuses more requests than it did.
//!
//! A *refusal* is the service's own 4xx. It is an answer, and many APIs give it all day, as for an
//! invalid phone number. So no fixed share of refusals is too high, and only a rise is a finding.

use latchkey_state::statistics::{OTHERS, Statistic};

use super::behind_bots::hidden_onset;
use super::clients::{Client, Setback};
use super::failing::{ByClient, Failing, describe_kinds};
use super::measures::{CHANGE, ENOUGH, FAILING_SHARE, Mix, high_share, sharp_rise, takes_place_of};
use super::series::{HOUR_S, MINUTE_S, Series};
use super::traffic::RuleTraffic;
use super::{Level, RECENT_MINUTES};

/// Refusals are new if a rule had this many successes without any. If a fifth of its requests were
/// always refused, that happens once in 3,000 times.
const SUCCESSES_BEFORE_NEW: u64 = 3 * ENOUGH;
/// They stay new for this long. At the start of the remembered day, all refusals look new.
const NEW_FOR_S: u64 = 12 * HOUR_S;

/// Picks one kind of a client's answers: its refusals, or its declines.
type Answers = fn(&Client) -> Series;

/// A sharp rise of such answers.
struct Rise<'a> {
    since_s: u64,
    by_client: Vec<(&'a Client, Series)>,
}

impl RuleTraffic {
    /// The findings about refusals: of the whole rule, and of each client. Declines are judged
    /// apart, so that everyday declines do not hide new refusals.
    pub(super) fn rising_refusals(&self, now_s: u64) -> Vec<Failing<'_>> {
        let mut found = Vec::new();
        if let Some(Rise { since_s, by_client }) = self.rise_for_everybody(Client::declined, now_s)
        {
            let is_decline = |what| Setback::of(what) == Some(Setback::Decline);
            found.push(describe_kinds(Level::Urgent, since_s, &by_client, is_decline));
        }
        if let Some(Rise { since_s, by_client }) = self.rise_for_everybody(Client::refused, now_s) {
            found.push(describe(Level::Urgent, since_s, &by_client));
        }

        let (all, by_client) = self.count(|client| since_known(client, client.refused(), now_s));
        let all = Series::sum_of([&all, &self.dropped_clients.refused()]);
        let new_since_s = all.first_from(0).filter(|first_s| {
            self.successes.sum(&(0..*first_s)) >= SUCCESSES_BEFORE_NEW
                && now_s < first_s + NEW_FOR_S
        });

        // No single client may have enough refusals, as if each request is another customer's.
        let whole_rule = rise_or_start(&all, &self.successes, new_since_s, now_s);
        found.extend(whole_rule.map(|since_s| describe(Level::Act, since_s, &by_client)));
        for (client, own) in by_client {
            let since_s = rise_or_start(&own, &client.successes, new_since_s, now_s);
            found.extend(since_s.map(|since_s| describe(Level::Act, since_s, &[(client, own)])));
        }
        found
    }

    /// Since when these `answers` have risen sharply, unless one caller can explain that. Also
    /// returns each client's part.
    fn rise_for_everybody(&self, answers: Answers, now_s: u64) -> Option<Rise<'_>> {
        // Callers without a name cannot be told from a bot.
        if let Some(rise) = self.rise_without(&[OTHERS], answers, now_s) {
            return Some(rise);
        }

        // One client's harmless batch in the morning must not hide the others' incident at noon.
        let named = self.clients.values().filter(|client| client.name != OTHERS);
        let most_refused = named.max_by_key(|client| answers(client).total())?;
        self.rise_without(&[OTHERS, &most_refused.name], answers, now_s)
    }

    /// Like [`Self::rise_for_everybody`], as if the `ignored` clients had sent nothing.
    fn rise_without(&self, ignored: &[&str], answers: Answers, now_s: u64) -> Option<Rise<'_>> {
        let (all, by_client) = self.count(|client| {
            if ignored.contains(&client.name.as_str()) {
                return Series::default();
            }
            since_known(client, answers(client), now_s)
        });
        let all = Series::sum_of([&all, &answers(&self.dropped_clients)]);

        let ignored_clients = ignored.iter().filter_map(|name| self.clients.get(*name));
        let ignored_successes = Series::sum_of(ignored_clients.map(|client| &client.successes));
        let successes = self.successes.without(&ignored_successes, 1);
        let since_s = sharp_rise(&all, &successes, now_s)?;

        let (leader, leaders_answers) =
            by_client.iter().max_by_key(|(_, own)| own.since(since_s))?;
        if leader.is_shared {
            if takes_place_of(&all, &successes, since_s, now_s) {
                return Some(Rise { since_s, by_client });
            }
            let since_s = hidden_onset(&all, &successes, since_s, now_s)?;
            return Some(Rise { since_s, by_client });
        }

        let of_others = |time| {
            Mix::of(&all, &successes, &time).without(Mix::of(
                leaders_answers,
                &leader.successes,
                &time,
            ))
        };
        let others_before = of_others(0..since_s);
        let others_since = of_others(since_s..u64::MAX);
        let are_others_hit =
            others_since.bad >= ENOUGH && others_since.exceeds(others_before, CHANGE);
        let do_others_succeed = !self.successes.without(&leader.successes, 1).has_stopped(now_s);
        (are_others_hit || !do_others_succeed).then_some(Rise { since_s, by_client })
    }
}

/// Since when `refusals` have risen sharply. A short history cannot prove a rise, so a high share
/// is enough if the rule's refusals are new since `new_since_s`.
fn rise_or_start(
    refusals: &Series,
    successes: &Series,
    new_since_s: Option<u64>,
    now_s: u64,
) -> Option<u64> {
    if let Some(since_s) = sharp_rise(refusals, successes, now_s) {
        return Some(since_s);
    }

    let new_since_s = new_since_s?;
    let has_succeeded_before = successes.sum(&(0..new_since_s)) > 0;
    let share = Mix::of(refusals, successes, &(new_since_s..u64::MAX)).share();
    if !has_succeeded_before || share < FAILING_SHARE {
        return None;
    }
    high_share(refusals, successes, now_s)
}

/// The part of a client's `answers` that counts. Those before its first success count once, because
/// they are a bot's, or a new partner's tests.
fn since_known(client: &Client, answers: Series, now_s: u64) -> Series {
    let first_success_s = client.successes.first_from(0).unwrap_or(u64::MAX);
    // Past periods keep only the sums of a small client, which do not say what came first.
    if first_success_s < now_s.saturating_sub(RECENT_MINUTES * MINUTE_S) {
        return answers;
    }

    // The earliest answer stands for the others. With the latest, steady ones would always be new.
    let mut counted = answers.latest(answers.since(first_success_s));
    if let Some(earliest_s) = answers.first_from(0).filter(|at_s| *at_s < first_success_s) {
        counted.add(earliest_s, 1);
    }
    counted
}

fn describe<'a>(level: Level, since_s: u64, by_client: &ByClient<'a>) -> Failing<'a> {
    use Statistic::{NotDone, ObservedFailed, RefusedByService, Unknown};
    let may_be_refusal =
        |what| matches!(what, RefusedByService | NotDone | Unknown | ObservedFailed);
    describe_kinds(level, since_s, by_client, may_be_refusal)
}
