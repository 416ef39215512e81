//! What needs a person, each with the page that has the details.
//!
//! Each kind of trouble is one line, however many keys, rules or outages it has. So no kind can push
//! another off the first screen.

use latchkey_api::budgets::BudgetView;
use latchkey_api::outages::Outage;
use latchkey_api::overview::Overview;

use super::figures::keys_in_flight;
use super::route::{Link, Route};
use super::series::{percent, rate, total};
use super::words::{Tone, many};

/// The share of conflicts, in thousandths, that is reported.
const CONFLICTS_HIGH: u64 = 100;

/// The fewest requests that make a meaningful rate.
const REQUESTS_MIN: u64 = 20;

/// The most outages that are over and get a line of their own.
const PAST_OUTAGES_MAX: usize = 3;

/// The fewest replays of one stored error that are reported.
const REPLAYS_MIN: u64 = 10;

/// A form that has succeeded gets 303, and a declined payment 402. Their replays are no trouble.
const USUAL_STATUSES: [u16; 2] = [303, 402];

const OUTAGES: Link = Link::Fixed(Route::Outages, "");

const UNCHECKED: Link = Link::Fixed(Route::Duplicates, "?checked=false");

/// Writes a time, which is in s since the Unix epoch.
pub type Clock = fn(u64) -> String;

/// A line of the overview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How bad it is.
    pub tone: Tone,
    /// What it is.
    pub text: String,
    /// The page with the details.
    pub to: Link,
}

/// What needs a person, the worst first.
#[must_use]
pub fn findings(overview: &Overview, clock: Clock) -> Vec<Finding> {
    let worst_first = [
        duplicates(overview),
        ongoing_outages(overview, clock),
        unavailable(overview),
        stuck_keys(overview),
        approvals(overview),
        refused_events(overview),
        replayed_errors(overview),
        missing_addresses(&overview.rules_without_address),
        spent_budgets(overview),
        many_conflicts(overview),
        gateways(overview),
        observed_duplicates(overview),
    ];
    worst_first.into_iter().flatten().collect()
}

/// What may need nobody. These lines do not replace "All clear".
#[must_use]
pub fn notes(overview: &Overview, clock: Clock) -> Vec<Finding> {
    let mut lines = past_outages(overview, clock);
    if overview.duplicates.is_cut && overview.duplicates.count == 0 {
        let text = "May have run twice: only the newest entries were counted".to_owned();
        lines.push(Finding { tone: Tone::Calm, text, to: UNCHECKED });
    }
    lines
}

/// A line for each of the latest outages that are over, and one for the rest.
fn past_outages(overview: &Overview, clock: Clock) -> Vec<Finding> {
    let list = &overview.outages;
    let is_unavailable_shown = unavailable(overview).is_some();
    let mut lines = Vec::new();
    let mut without_line = list.total;
    for outage in &list.outages {
        if outage.ongoing || (outage.rule.is_empty() && is_unavailable_shown) {
            without_line = without_line.saturating_sub(1);
        } else if lines.len() < PAST_OUTAGES_MAX {
            without_line = without_line.saturating_sub(1);
            lines.push(Finding { tone: Tone::Calm, text: past_outage(outage, clock), to: OUTAGES });
        }
    }
    if without_line > 0 {
        let text = many(without_line as u64, "more outage");
        lines.push(Finding { tone: Tone::Calm, text, to: OUTAGES });
    }
    lines
}

/// Whether all requests met rules that only observe. The usual figures have nothing but zeros then.
#[must_use]
pub fn only_observes(overview: &Overview) -> bool {
    let statistics = &overview.statistics;
    overview.observations.day.requests > 0
        && total(statistics, None).requests() == 0
        && keys_in_flight(&statistics.open) == 0
}

/// Whether the next retry would be rejected.
#[must_use]
pub const fn is_spent(budget: &BudgetView) -> bool {
    budget.left == 0
}

/// Its stuck keys are left out, because the line for all stuck keys has them.
fn past_outage(outage: &Outage, clock: Clock) -> String {
    let title = outage.title(clock);
    match outage.waiting {
        0 => title,
        1 => format!("{title}. 1 key still waits"),
        waiting => format!("{title}. {} still wait", many(waiting, "key")),
    }
}

/// They stay until an operator has checked them, however old they are.
fn duplicates(overview: &Overview) -> Option<Finding> {
    let unchecked = overview.duplicates;
    let at_least = if unchecked.is_cut { "At least " } else { "" };
    let text = format!("{at_least}{} may have run twice", many(unchecked.count, "request"));
    (unchecked.count > 0).then_some(Finding { tone: Tone::Bad, text, to: UNCHECKED })
}

fn ongoing_outages(overview: &Overview, clock: Clock) -> Option<Finding> {
    let list = &overview.outages;
    let ongoing: Vec<&Outage> = list.outages.iter().filter(|outage| outage.ongoing).collect();
    let is_cut = ongoing.len() == list.outages.len() && list.total > ongoing.len();
    let at_least = if is_cut { "at least " } else { "" };
    let text = match ongoing.as_slice() {
        [] => return None,
        [outage] => outage.title(clock),
        several => format!("The services of {at_least}{} rules are down", several.len()),
    };
    Some(Finding { tone: Tone::Bad, text, to: OUTAGES })
}

fn unavailable(overview: &Overview) -> Option<Finding> {
    let failures = total(&overview.statistics, None).state_failures;
    let text = format!("{} rejected because Latchkey was unavailable", many(failures, "request"));
    let to = Link::Fixed(Route::Gateways, "");
    (failures > 0).then_some(Finding { tone: Tone::Bad, text, to })
}

fn stuck_keys(overview: &Overview) -> Option<Finding> {
    let open = &overview.statistics.open;
    let more = if open.more { "More than " } else { "" };
    let need = if open.stuck == 1 { "needs" } else { "need" };
    let text = format!("{more}{} {need} a decision", many(open.stuck, "stuck key"));
    let to = Link::Fixed(Route::InFlight, "?stuck=true");
    (open.stuck > 0).then_some(Finding { tone: Tone::Warn, text, to })
}

fn approvals(overview: &Overview) -> Option<Finding> {
    let proposals = overview.statistics.open.needs_approval;
    let need = if proposals == 1 { "needs" } else { "need" };
    let text = format!("{} {need} approval", many(proposals, "proposal"));
    let to = Link::Fixed(Route::InFlight, "?needs_approval=true");
    (proposals > 0).then_some(Finding { tone: Tone::Warn, text, to })
}

fn refused_events(overview: &Overview) -> Option<Finding> {
    let deliveries: u64 = overview.refused.events.iter().map(|event| event.deliveries).sum();
    let text =
        format!("Events did not reach your service: {} refused", many(deliveries, "request"));
    let to = Link::Window(Route::Conflicts);
    (deliveries > 0).then_some(Finding { tone: Tone::Warn, text, to })
}

/// Names the most frequent error. Its page has the others.
fn replayed_errors(overview: &Overview) -> Option<Finding> {
    let mut errors = overview.replayed_errors.iter();
    let error =
        errors.find(|it| it.replays >= REPLAYS_MIN && !USUAL_STATUSES.contains(&it.status))?;
    let (status, rule, replays) = (error.status, &error.rule, many(error.replays, "replay"));
    let text = format!("Clients keep getting a stored {status} from {rule} ({replays})");
    Some(Finding { tone: Tone::Warn, text, to: Link::Fixed(Route::StoredErrors, "") })
}

/// Says that `rules` ask in vain, and how to change that.
fn missing_addresses(rules: &[String]) -> Option<Finding> {
    let text = match rules {
        [] => return None,
        [rule] => format!(
            "The rule {rule} says ask, but this server has no address for it. Start every server with --ask {rule}=URL"
        ),
        several => format!(
            "The rules {} say ask, but this server has no address for them. Start every server with --ask RULE=URL for each",
            several.join(", ")
        ),
    };
    Some(Finding { tone: Tone::Warn, text, to: Link::Fixed(Route::InFlight, "?stuck=true") })
}

/// While a service is down, budgets are meant to reject retries. Afterwards you may want to raise them.
fn spent_budgets(overview: &Overview) -> Option<Finding> {
    let rejecting = overview.budgets.rejecting as u64;
    let is_down = overview.outages.outages.iter().any(|outage| outage.ongoing);
    let is = if rejecting == 1 { "is" } else { "are" };
    let text = format!("{} {is} rejecting retries", many(rejecting, "retry budget"));
    let to = Link::Window(Route::Budgets);
    (rejecting > 0 && !is_down).then_some(Finding { tone: Tone::Warn, text, to })
}

fn many_conflicts(overview: &Overview) -> Option<Finding> {
    let sums = total(&overview.statistics, None);
    let conflicts = rate(sums.conflicts, sums.requests());
    let share = percent(conflicts);
    let text = format!("{share} of requests hit a conflict (409). Clients may retry too early");
    let is_high = sums.requests() >= REQUESTS_MIN && conflicts >= CONFLICTS_HIGH;
    is_high.then_some(Finding { tone: Tone::Warn, text, to: Link::Window(Route::Conflicts) })
}

fn gateways(overview: &Overview) -> Option<Finding> {
    let fleet = &overview.gateways;
    let text = if fleet.workers == 0 {
        "No gateways connected in the last minute"
    } else if fleet.configurations > 1 || fleet.versions > 1 {
        "Live gateways have different configurations or filter versions"
    } else {
        return None;
    };
    Some(Finding { tone: Tone::Warn, text: text.to_owned(), to: Link::Fixed(Route::Gateways, "") })
}

/// If all rules only observe, the overview shows their findings in full instead.
fn observed_duplicates(overview: &Overview) -> Option<Finding> {
    let day = &overview.observations.day;
    let found = match (day.orders_paid_twice, day.ran_twice()) {
        (0, 0) => return None,
        (0, requests) => format!("{} ran twice", many(requests, "request")),
        (orders, _) => format!("{} paid twice", many(orders, "order")),
    };
    let text = format!("Observe mode: {found} in 24 hours");
    let is_shown = !only_observes(overview);
    is_shown.then_some(Finding { tone: Tone::Warn, text, to: Link::Window(Route::Traffic) })
}

#[cfg(test)]
mod tests {
    use latchkey_api::budgets::BudgetList;
    use latchkey_api::gateways::Fleet;
    use latchkey_api::keys::stored_errors::ReplayedError;
    use latchkey_api::observations::ObservationList;
    use latchkey_api::outages::OutageList;
    use latchkey_api::statistics::{Ever, Open, Statistics, Sums, Whole};
    use serde_json::json;

    use super::*;
    use crate::logic::time::clock;

    /// With one gateway, and nothing else.
    fn overview(sums: Sums, open: Open) -> Overview {
        let requests = sums.requests();
        let whole = Whole {
            rule: "payments".to_owned(),
            client: String::new(),
            sums,
            requests,
            conflict_rate: 0.0,
            replay_rate: 0.0,
            claim_p50_ms: None,
            claim_p99_ms: None,
        };
        let statistics = Statistics {
            width_s: 10,
            from_s: 0,
            to_s: 900,
            spans: Vec::new(),
            wholes: vec![whole],
            open,
            ever: Ever { suspected_duplicates: 9, ..Ever::default() },
            now_us: 0,
        };
        let fleet =
            Fleet { gateways: 1, workers: 1, configurations: 1, versions: 1, ..Fleet::default() };
        let response = json!({
            "statistics": statistics,
            "gateways": fleet,
            "budgets": BudgetList::default(),
            "observations": ObservationList::default(),
            "refused": { "events": [] },
            "outages": OutageList::default(),
            "savings": { "hours": [] },
        });
        serde_json::from_value(response).unwrap()
    }

    fn outages(number: usize, ongoing: bool) -> OutageList {
        let outage = |nth| Outage {
            rule: format!("rule-{nth}"),
            to_s: 60,
            ongoing,
            waiting: 252,
            stuck: 8,
            ..Outage::default()
        };
        OutageList { outages: (0..number.min(20)).map(outage).collect(), total: number }
    }

    fn texts(lines: Vec<Finding>) -> Vec<String> {
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn ordinary_traffic_is_well() {
        let sums = Sums { first_executions: 90, replays: 5, conflicts: 5, ..Sums::default() };
        let open = Open { in_progress: 4, retryable: 2, ..Open::default() };
        assert_eq!(findings(&overview(sums, open), clock), []);
    }

    #[test]
    fn keys_that_are_asked_about_need_no_attention() {
        let open = Open { asking: 3_000, ..Open::default() };
        assert_eq!(findings(&overview(Sums::default(), open), clock), []);
    }

    #[test]
    fn rules_without_an_address_are_one_line_with_the_setting() {
        let rules = ["payments".to_owned(), "orders".to_owned()];
        assert!(missing_addresses(&rules[..1]).unwrap().text.ends_with("--ask payments=URL"));
        assert!(missing_addresses(&rules).unwrap().text.contains("payments, orders"));
    }

    #[test]
    fn the_worst_problem_comes_first() {
        let sums = Sums { state_failures: 3, ..Sums::default() };
        let mut overview = overview(sums, Open { stuck: 1, needs_approval: 1, ..Open::default() });
        overview.gateways = Fleet::default();
        overview.duplicates.count = 5;
        overview.budgets.rejecting = 1;
        assert_eq!(
            texts(findings(&overview, clock)),
            [
                "5 requests may have run twice",
                "3 requests rejected because Latchkey was unavailable",
                "1 stuck key needs a decision",
                "1 proposal needs approval",
                "1 retry budget is rejecting retries",
                "No gateways connected in the last minute",
            ]
        );
    }

    #[test]
    fn an_outage_that_is_over_is_one_line_and_needs_nobody() {
        let mut overview = overview(Sums::default(), Open::default());
        overview.outages = outages(25, false);
        assert_eq!(findings(&overview, clock), []);
        let lines = texts(past_outages(&overview, clock));
        assert_eq!(lines[0], "rule-0 was down from 00:00:00 to 00:01:00. 252 keys still wait");
        assert_eq!(lines[PAST_OUTAGES_MAX..], ["22 more outages"]);
    }

    #[test]
    fn ongoing_outages_are_one_line_together_with_their_budgets() {
        let mut overview = overview(Sums::default(), Open::default());
        overview.budgets.rejecting = 1;
        for (number, line) in
            [(1, "rule-0 has been down since 00:00:00"), (7, "The services of 7 rules are down")]
        {
            overview.outages = outages(number, true);
            assert_eq!(texts(findings(&overview, clock)), [line]);
            assert_eq!(past_outages(&overview, clock), []);
        }
    }

    #[test]
    fn a_cut_count_of_duplicates_says_so_also_if_it_is_zero() {
        let mut overview = overview(Sums::default(), Open::default());
        overview.duplicates.is_cut = true;
        assert!(findings(&overview, clock).is_empty());
        assert!(texts(notes(&overview, clock))[0].contains("only the newest"));
        overview.duplicates.count = 7;
        assert_eq!(texts(findings(&overview, clock)), ["At least 7 requests may have run twice"]);
        assert!(notes(&overview, clock).is_empty());
    }

    #[test]
    fn an_outage_of_latchkey_is_shown_once() {
        for state_failures in [0, 30] {
            let sums = Sums { state_failures, ..Sums::default() };
            let mut overview = overview(sums, Open::default());
            overview.outages = OutageList { outages: vec![Outage::default()], total: 1 };
            assert_eq!(findings(&overview, clock).len() + past_outages(&overview, clock).len(), 1);
        }
    }

    #[test]
    fn duplicates_in_observe_mode_get_a_line_if_other_rules_enforce() {
        for (first_executions, lines) in [(0, 0), (1, 1)] {
            let sums = Sums { first_executions, ..Sums::default() };
            let mut overview = overview(sums, Open::default());
            overview.observations.day.requests = 10;
            overview.observations.day.prevented = 2;
            assert_eq!(findings(&overview, clock).len(), lines);
            overview.observations.day.prevented = 0;
            overview.observations.day.orders_paid_twice = 1;
            assert_eq!(findings(&overview, clock).len(), lines);
        }
    }

    #[test]
    fn a_stored_error_gets_a_line_unless_it_is_rare_or_a_usual_answer() {
        for (status, replays, lines) in [(404, 10, 1), (302, 10, 1), (404, 9, 0), (402, 500, 0)] {
            let mut overview = overview(Sums::default(), Open::default());
            overview.replayed_errors.push(ReplayedError {
                namespace: "shop".to_owned(),
                rule: "payments".to_owned(),
                status,
                replays,
                first_at_us: 0,
                last_at_us: 0,
                rerun_at_us: None,
                can_rerun: true,
                needs_location: false,
            });
            assert_eq!(findings(&overview, clock).len(), lines, "{replays} times {status}");
        }
    }

    #[test]
    fn a_rate_of_few_requests_says_nothing() {
        let of = |conflicts, first_executions| {
            let sums = Sums { conflicts, first_executions, ..Sums::default() };
            findings(&overview(sums, Open::default()), clock).len()
        };
        assert_eq!((of(5, 5), of(50, 50)), (0, 1));
    }
}
