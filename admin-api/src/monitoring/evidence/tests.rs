//! One test for each rule about failing requests, misses and outages.

use std::ops::Range;

use latchkey_api::results::RequestResult::{
    Abandoned, ClientUnknown, KeyMissing, KeyReused, Replayed, RequestInProgress, RuleChanged,
};
use latchkey_state::statistics::Statistic::{
    Declined, Failures, NotDone, ReExecutions, RefusedByService, Result, Succeeded, Unknown,
};
use latchkey_state::statistics::{MissKind, Statistic};

use super::Evidence;
use super::Level::{self, Act, Note, Urgent};
use super::series::STEP_S;
use super::traffic::Traffic;

const START_S: u64 = 1_000_000;

/// What the server and a gateway count for a 500.
const FAULT: [Statistic; 4] =
    [Failures, Statistic::UpstreamErrors, Statistic::UnknownWithout4xx, Unknown];

/// Stands for a new name in each request.
const CUSTOMERS: &str = "customers";

#[derive(Default)]
struct Shop(Traffic);

fn buckets(minutes: Range<u64>) -> impl Iterator<Item = u64> {
    (START_S + 60 * minutes.start..START_S + 60 * minutes.end).step_by(STEP_S as usize)
}

/// The client `shop` has one success a second until this `minute`.
fn healthy_until(minute: u64) -> Shop {
    Shop::default().with(0..minute, "shop", 10, &[Succeeded])
}

impl Shop {
    /// Adds this many `requests` in each ten seconds. Each counts under all `statistics`.
    fn with(
        mut self,
        minutes: Range<u64>,
        client: &str,
        requests: u64,
        statistics: &[Statistic],
    ) -> Self {
        let rule = self.0.rules.entry("payments".to_owned()).or_default();
        for at_s in buckets(minutes) {
            for _ in 0..requests {
                let name = if client == CUSTOMERS {
                    rule.clients.len().to_string()
                } else {
                    client.to_owned()
                };
                let own = rule.clients.entry(name).or_default();
                for what in statistics {
                    if *what == Succeeded {
                        own.successes.add(at_s, 1);
                        rule.successes.add(at_s, 1);
                        rule.sure_successes.add(at_s, 1);
                    } else {
                        own.counts.entry(*what).or_default().add(at_s, 1);
                    }
                }
            }
        }
        self
    }

    fn with_misses(mut self, minutes: Range<u64>, request: &str, requests: u64) -> Self {
        let (rule, reason) = ("payments".to_owned(), "method".to_owned());
        let kind = MissKind { rule, reason, may_pay: true, ..MissKind::default() };
        let series = self.0.misses.entry((kind, request.to_owned())).or_default();
        buckets(minutes).for_each(|at_s| series.add(at_s, requests));
        self
    }

    /// Adds this many `declines` for `shop` every `gap_s` within these `minutes`.
    fn with_bot(mut self, minutes: Range<u64>, gap_s: u64, declines: u64) -> Self {
        let client = self.0.rules.get_mut("payments").unwrap().clients.get_mut("shop").unwrap();
        let series = client.counts.entry(Declined).or_default();
        for at_s in buckets(minutes).step_by((gap_s / STEP_S) as usize) {
            series.add(at_s, declines);
        }
        self
    }

    fn under_a_fixed_name(mut self) -> Self {
        self.0.rules.get_mut("payments").unwrap().has_fixed_client = true;
        self
    }

    /// Only a join completes the clients.
    fn traffic(&self) -> Traffic {
        let mut traffic = Traffic::default();
        traffic.join(&self.0);
        traffic
    }

    fn level(&self, minute: u64) -> Option<Level> {
        let now_s = START_S + 60 * minute;
        let traffic = self.traffic();
        let failing = traffic.rules["payments"].failing(now_s).map(|found| found.level);
        traffic.unguarded(now_s).iter().map(|found| found.level).chain(failing).min()
    }
}

#[test]
fn a_rule_fails_if_a_tenth_of_its_payments_fail_although_its_successes_hold() {
    for client in ["shop", CUSTOMERS] {
        let level = |failures| healthy_until(13).with(10..13, client, failures, &FAULT).level(13);
        assert!(matches!(level(1), None | Some(Note)), "{client}");
        assert_eq!(level(2), Some(Urgent), "{client}");
    }
}

#[test]
fn the_500s_that_only_the_server_has_counted_are_errors() {
    let counted_by_server = [Failures, Statistic::UpstreamErrors, Statistic::UnknownWithout4xx];
    assert_eq!(
        healthy_until(13).with(0..13, "shop", 4, &counted_by_server).level(13),
        Some(Urgent)
    );
}

#[test]
fn an_unbroken_incident_keeps_its_start() {
    let shop = healthy_until(1).with(1..10, "shop", 10, &FAULT);
    let failing = shop.0.rules["payments"].failing(START_S + 10 * 60).unwrap();
    assert_eq!((failing.since_s, failing.failed), (START_S + 60, 540));
}

#[test]
fn one_customers_rejected_requests_do_not_make_the_rule_fail() {
    let shop = healthy_until(13).with(0..1, "customer", 1, &[Succeeded]);
    assert_eq!(shop.with(10..13, "customer", 10, &[Result(KeyReused)]).level(13), Some(Act));
}

#[test]
fn a_few_failures_are_an_accident() {
    assert_eq!(healthy_until(10).with(10..11, "shop", 1, &FAULT).level(11), None);
}

#[test]
fn a_finding_ends_at_a_lower_share_than_it_begins() {
    let incident = || healthy_until(20).with(10..12, "shop", 5, &FAULT);
    assert_eq!(incident().with(12..20, "shop", 1, &FAULT).level(20), Some(Urgent));
    assert_eq!(incident().with(14..20, "shop", 1, &FAULT).level(20), None);
}

#[test]
fn a_payment_counts_by_its_last_attempt() {
    let retried = healthy_until(13).with(10..13, "shop", 50, &[Failures, NotDone, ReExecutions]);
    assert_eq!(retried.level(13), None);
    let impatient = healthy_until(13).with(10..13, "shop", 6, &[Result(Abandoned)]);
    assert_eq!(impatient.level(13), Some(Urgent));
    assert_eq!(impatient.with(10..13, "shop", 2, &[Result(Replayed)]).level(13), None);
}

#[test]
fn a_caller_that_never_succeeded_counts_once_unless_the_rule_never_did() {
    let level = |shop: Shop| shop.with(10..13, "bot", 50, &[RefusedByService]).level(13);
    assert_eq!(level(healthy_until(13)), Some(Note));
    assert_eq!(level(healthy_until(5)), Some(Note), "at night");
    assert_eq!(level(Shop::default()), Some(Urgent));
}

#[test]
fn declines_are_a_note_if_they_rise_and_urgent_if_nobody_succeeds() {
    let level = |shop: Shop, minutes| shop.with(minutes, CUSTOMERS, 5, &[Declined]).level(13);
    assert_eq!(level(healthy_until(13), 0..13), None);
    assert_eq!(level(healthy_until(13), 10..13), Some(Note));
    assert_eq!(level(healthy_until(5), 0..13), Some(Urgent));
}

#[test]
fn a_rise_shows_the_ratio_of_the_day_before_it() {
    let shop = healthy_until(60).with(0..5, "shop", 1, &[RefusedByService]);
    let traffic = shop.with(57..60, "shop", 5, &[RefusedByService]).traffic();
    let failing = traffic.rules["payments"].failing(START_S + 60 * 60).unwrap();
    let before = failing.before.unwrap();
    assert_eq!((failing.level, failing.failed, before.bad, before.good), (Note, 90, 30, 3_420));
}

#[test]
fn a_share_that_is_high_all_day_gets_a_note_only_once_it_has_tripled() {
    for what in [RefusedByService, Declined, Result(RequestInProgress)] {
        let usual = || healthy_until(120).with(0..120, "shop", 3, &[what]);
        let level = |more| usual().with(118..120, "shop", more, &[what]).level(120);
        assert_eq!([level(0), level(5), level(7)], [None, None, Some(Note)], "{what:?}");
    }
}

#[test]
fn what_may_be_harmless_is_urgent_only_if_it_has_replaced_successes() {
    for what in [RefusedByService, Declined, Result(RequestInProgress), Result(KeyMissing)] {
        let level = |successes, others| {
            let shop = healthy_until(30)
                .with(0..30, "shop", 1, &[what])
                .with(30..35, "shop", successes, &[Succeeded])
                .with(30..35, "shop", others, &[what]);
            shop.under_a_fixed_name().level(35)
        };
        assert_eq!(level(0, 10), Some(Urgent), "{what:?}");
        let partly_replaced = if what == Result(KeyMissing) { Urgent } else { Note };
        assert_eq!(level(1, 9), Some(partly_replaced), "{what:?} next to a few successes");
        assert_ne!(level(0, 1), Some(Urgent), "{what:?} goes on at night");
        assert_ne!(level(0, 3), Some(Urgent), "{what:?} is far rarer than successes were");
    }
}

#[test]
fn a_client_fails_after_twelve_different_payments_in_a_row() {
    let level = |minutes, what: &[Statistic]| {
        let shop = healthy_until(13).with(0..1, "partner", 1, &[Succeeded]);
        shop.with(minutes, "partner", 1, what).level(13)
    };
    assert_eq!(level(12..13, &FAULT), None);
    assert_eq!(level(11..13, &FAULT), Some(Urgent));
    assert_eq!(level(11..13, &[RefusedByService]), Some(Act), "others succeed");
    assert_eq!(level(11..13, &[Result(KeyReused)]), Some(Act), "these may be retries");
}

#[test]
fn a_small_client_that_fails_in_part_needs_a_person_but_is_not_urgent() {
    let shop = healthy_until(13).with(0..13, "partner", 1, &[Succeeded]);
    assert_eq!(shop.with(10..13, "partner", 1, &FAULT).level(13), Some(Act));
}

#[test]
fn a_fifth_of_a_slow_clients_payments_is_found_although_that_takes_hours() {
    for gap_s in [10, 180, 600] {
        let mut shop = healthy_until(70 * gap_s / 60 + 1);
        let rule = shop.0.rules.get_mut("payments").unwrap();
        let partner = rule.clients.entry("partner".to_owned()).or_default();
        for nth in 1..=70 {
            let failures = partner.counts.entry(Statistic::NotDone5xx).or_default();
            let series = if nth % 5 == 0 { failures } else { &mut partner.successes };
            series.add(START_S + nth * gap_s, 1);
        }
        assert_eq!(shop.level(70 * gap_s / 60 + 1), Some(Act), "one payment in {gap_s} s");
    }
}

#[test]
fn a_rollout_that_ends_all_successes_is_urgent() {
    for what in [RefusedByService, Declined] {
        let mut shop = healthy_until(30);
        for step in 1..5 {
            let minute = 29 + step..30 + step;
            shop = shop.with(minute.clone(), "shop", 10 - 2 * step, &[Succeeded]).with(
                minute,
                "shop",
                2 * step,
                &[what],
            );
        }
        let shop = shop.with(34..40, "shop", 10, &[what]);
        assert_eq!(shop.under_a_fixed_name().level(40), Some(Urgent), "{what:?}");
    }
}

#[test]
fn our_errors_for_nameless_callers_are_urgent_if_they_take_successes_away() {
    for (successes, level) in [(5, Urgent), (10, Note)] {
        let shop = healthy_until(30).with(30..35, "shop", successes, &[Succeeded]).with(
            30..35,
            "",
            5,
            &[Result(ClientUnknown)],
        );
        assert_eq!(shop.level(35), Some(level), "{successes} successes");
    }
}

#[test]
fn a_scanner_that_begins_soon_after_the_last_success_pages_nobody() {
    let shop = Shop::default().with(0..30, "shop", 100, &[Succeeded]);
    let shop = shop.with(31..35, "", 30, &[Result(KeyMissing)]);
    for minute in 32..=35 {
        assert_ne!(shop.level(minute), Some(Urgent), "minute {minute}");
    }
}

#[test]
fn a_scanner_pages_nobody_when_traffic_falls_in_the_evening() {
    for (scanner, first_minute, errors) in [
        ("steady", 0, 1),
        ("busy all day", 0, 3),
        ("new ten minutes later", 130, 2),
        ("new an hour later", 180, 2),
        ("new 20 minutes before", 100, 4),
    ] {
        for minute in (125..400).step_by(5) {
            let shop = Shop::default()
                .with(0..120, "shop", 25, &[Succeeded])
                .with(120..minute, "shop", 4, &[Succeeded])
                .with(first_minute..minute, "", errors, &[Result(KeyMissing)]);
            assert_ne!(shop.level(minute), Some(Urgent), "{scanner}, minute {minute}");
        }
    }
}

#[test]
fn a_scanner_of_the_night_pages_nobody_when_the_first_customers_return() {
    for first_minute in [30, 31, 75, 88] {
        let shop = Shop::default()
            .with(0..30, "shop", 100, &[Succeeded])
            .with(first_minute..100, "", 10, &[Result(KeyMissing)])
            .with(90..100, "shop", 5, &[Succeeded]);
        assert_ne!(shop.level(100), Some(Urgent), "from minute {first_minute}");
    }
}

#[test]
fn our_errors_stay_urgent_if_only_half_of_the_successes_return() {
    let shop = healthy_until(120)
        .with(120..130, "", 10, &[Result(ClientUnknown)])
        .with(130..140, "", 5, &[Result(ClientUnknown)])
        .with(130..140, "shop", 5, &[Succeeded]);
    assert_eq!(shop.level(140), Some(Urgent));
}

#[test]
fn our_errors_stay_urgent_after_a_burst_of_successes() {
    for burst in [150..151, 153..154, 154..156] {
        let shop = healthy_until(120)
            .with(120..200, "shop", 5, &[Succeeded])
            .with(120..200, "", 5, &[Result(KeyMissing)])
            .with(burst.clone(), "shop", 30, &[Succeeded]);
        assert_eq!(shop.level(200), Some(Urgent), "{burst:?}");
    }
}

#[test]
fn a_scanner_that_began_with_a_short_dip_of_successes_pages_nobody_in_the_evening() {
    for recovered in [9, 10] {
        let shop = healthy_until(120)
            .with(120..125, "shop", 7, &[Succeeded])
            .with(125..180, "shop", recovered, &[Succeeded])
            .with(180..240, "shop", 3, &[Succeeded])
            .with(120..240, "", 2, &[Result(KeyMissing)]);
        assert_ne!(shop.level(240), Some(Urgent), "{recovered} successes");
    }
}

#[test]
fn our_errors_are_urgent_if_they_take_successes_away_after_a_restart() {
    for back in [31, 33] {
        let shop = healthy_until(30).with(back..36, "shop", 5, &[Succeeded]);
        let shop = shop.with(back..36, "", 5, &[Result(ClientUnknown)]);
        assert_eq!(shop.level(36), Some(Urgent), "back in minute {back}");
    }
}

#[test]
fn our_errors_are_a_note_if_they_begin_more_than_five_minutes_after_a_success() {
    for (back, level) in [(35, Urgent), (36, Note)] {
        let shop = healthy_until(30).with(back..60, "shop", 5, &[Succeeded]);
        let shop = shop.with(back..60, "", 5, &[Result(ClientUnknown)]);
        assert_eq!(shop.level(60), Some(level), "back in minute {back}");
    }
}

#[test]
fn our_errors_stay_urgent_for_longer_than_the_healthy_time_before_them() {
    for everyday in [0, 1] {
        let shop = healthy_until(30)
            .with(0..300, "", everyday, &[Result(KeyMissing)])
            .with(30..300, "shop", 5, &[Succeeded])
            .with(30..300, "", 5, &[Result(KeyMissing)]);
        assert_eq!(shop.level(300), Some(Urgent), "{everyday} all day");
    }
}

#[test]
fn our_errors_are_urgent_if_a_rollout_gives_them_to_half_of_the_requests() {
    let mut shop = healthy_until(60);
    for minute in 60..90 {
        let errors = (minute - 59).min(5);
        shop = shop.with(minute..minute + 1, "shop", 10 - errors, &[Succeeded]);
        shop = shop.with(minute..minute + 1, "", errors, &[Result(KeyMissing)]);
    }
    assert_eq!(shop.level(90), Some(Urgent));
}

#[test]
fn our_errors_are_urgent_again_if_a_bad_deploy_is_repeated_within_the_hour() {
    let mut shop = healthy_until(120).with(150..170, "shop", 10, &[Succeeded]);
    for minutes in [120..150, 170..180] {
        shop = shop.with(minutes.clone(), "shop", 5, &[Succeeded]);
        shop = shop.with(minutes, "", 5, &[Result(KeyMissing)]);
    }
    assert_eq!(shop.level(180), Some(Urgent));
}

#[test]
fn our_errors_and_a_fall_of_successes_at_another_time_page_nobody() {
    let faster_at_night = healthy_until(120)
        .with(120..400, "shop", 3, &[Succeeded])
        .with(0..400, "", 1, &[Result(KeyMissing)])
        .with(300..400, "", 9, &[Result(KeyMissing)]);
    assert_ne!(faster_at_night.level(400), Some(Urgent));

    let evening_after_an_incident = healthy_until(120)
        .with(120..180, "shop", 1, &[Succeeded])
        .with(180..240, "shop", 10, &[Succeeded])
        .with(240..260, "shop", 5, &[Succeeded])
        .with(0..260, "", 1, &[Result(KeyMissing)])
        .with(120..180, "", 9, &[Result(KeyMissing)]);
    assert_ne!(evening_after_an_incident.level(260), Some(Urgent));
}

#[test]
fn a_scanner_that_begins_after_a_batch_of_payments_pages_nobody() {
    for minute in [133, 140, 160] {
        let shop = healthy_until(minute).with(120..125, "shop", 100, &[Succeeded]);
        let shop = shop.with(130..minute, "", 5, &[Result(KeyMissing)]);
        assert_ne!(shop.level(minute), Some(Urgent), "minute {minute}");
    }
}

#[test]
fn our_errors_are_urgent_if_they_take_successes_away_although_some_come_all_day() {
    for (successes, minute) in [(5, 305), (5, 360), (1, 305), (1, 360)] {
        let shop = healthy_until(300)
            .with(0..minute, "", 1, &[Result(KeyMissing)])
            .with(300..minute, "shop", successes, &[Succeeded])
            .with(300..minute, "", 10 - successes, &[Result(KeyMissing)]);
        assert_eq!(shop.level(minute), Some(Urgent), "{successes} successes, minute {minute}");
    }
}

#[test]
fn a_few_lost_names_get_a_note_if_they_are_new() {
    let shop = healthy_until(20).with(1..20, "", 1, &[Result(ClientUnknown)]);
    assert_eq!(shop.level(20), Some(Note));
}

#[test]
fn everyday_declines_are_not_named_as_the_cause_of_errors() {
    let mut shop = healthy_until(13).with(0..13, "shop", 5, &[Declined]);
    for (what, requests) in [(RefusedByService, 3), (Result(KeyReused), 1)] {
        shop = shop.with(10..13, "shop", requests, &[what]);
    }
    let failing = shop.0.rules["payments"].failing(START_S + 13 * 60).unwrap();
    assert_eq!(failing.leading, RefusedByService);
}

#[test]
fn under_one_name_for_all_callers_only_what_no_bot_can_cause_is_urgent() {
    for (what, level) in
        [(&FAULT[..], Urgent), (&[RefusedByService], Note), (&[Result(KeyMissing)], Note)]
    {
        let shop = healthy_until(13).with(10..13, "shop", 3, what).under_a_fixed_name();
        assert_eq!(shop.level(13), Some(level), "{what:?}");
    }
}

#[test]
fn errors_of_our_own_setup_need_no_share() {
    let busy = Shop::default().with(0..13, "shop", 100, &[Succeeded]);
    assert_eq!(busy.with(10..13, "shop", 1, &[Result(RuleChanged)]).level(13), Some(Urgent));
}

#[test]
fn a_strangers_errors_count_if_they_take_the_place_of_successes() {
    let level = |shop: Shop| shop.with(10..20, "", 10, &[Result(ClientUnknown)]).level(20);
    assert_eq!(level(healthy_until(10)), Some(Urgent));
    assert_eq!(level(healthy_until(10).with(0..20, "other", 50, &[Succeeded])), Some(Urgent));
    assert_eq!(level(healthy_until(12)), Some(Note), "the day has ended later");
}

#[test]
fn misses_count_if_they_take_the_place_of_successes_and_are_no_gets() {
    let level = |shop: Shop, request| shop.with_misses(10..20, request, 5).level(20);
    let half = healthy_until(10).with(10..20, "shop", 5, &[Succeeded]);
    assert_eq!(level(half, "PUT /payments"), Some(Note));
    assert_eq!(level(healthy_until(10), "PUT /payments"), Some(Urgent));
    assert_eq!(level(healthy_until(5), "PUT /payments"), Some(Urgent), "on the next morning");
    assert_eq!(level(healthy_until(20), "PUT /payments"), Some(Note));
    assert_eq!(level(healthy_until(10), "GET /payments"), None);
}

#[test]
fn misses_are_urgent_if_successes_end_within_15_minutes_of_their_start() {
    let level = |minute| healthy_until(minute).with_misses(10..40, "PUT /payments", 5).level(40);
    assert_eq!([level(24), level(27)], [Some(Urgent), Some(Note)]);
}

#[test]
fn misses_that_outlast_all_successes_get_a_note_although_they_never_rose() {
    let level = |shop: Shop| shop.with_misses(0..20, "PUT /payments", 5).level(20);
    assert_eq!([level(healthy_until(20)), level(healthy_until(10))], [None, Some(Note)]);
}

#[test]
fn only_a_client_with_most_of_the_failures_is_named() {
    for (client, named) in [("shop", "shop"), (CUSTOMERS, "")] {
        let shop = healthy_until(10).with(10..12, client, 10, &[Declined]).traffic();
        let failing = shop.rules["payments"].failing(START_S + 12 * 60).unwrap();
        assert_eq!((failing.client, failing.leading, failing.failed), (named, Declined, 120));
    }
}

/// Each character is ten seconds: failures of 20 executions in base 36, or `.` without any.
fn outages(seconds: &str) -> Vec<(u64, u64, u64, bool)> {
    let mut evidence = Evidence { now_s: STEP_S * seconds.len() as u64, ..Evidence::default() };
    let traffic = evidence.namespaces.entry("shop".to_owned()).or_default();
    let rule = traffic.rules.entry("orders".to_owned()).or_default();
    for (step, failed) in (0_u64..).zip(seconds.chars()) {
        let Some(failed) = failed.to_digit(36) else { continue };
        let succeeded = 20 - u64::from(failed);
        rule.successes.add(STEP_S * step, succeeded);
        for (what, attempts) in [
            (Statistic::FirstExecutions, 20),
            (Statistic::UpstreamErrors, failed.into()),
            (Statistic::Completions, succeeded),
        ] {
            rule.totals.entry(what).or_default().add(STEP_S * step, attempts);
        }
    }
    let found = evidence.outages().into_iter();
    found
        .map(|outage| (outage.from_s, outage.to_s, outage.upstream_errors, outage.ongoing))
        .collect()
}

#[test]
fn an_outage_has_all_its_failures_and_ends_when_the_upstream_works() {
    assert_eq!(outages("03kkk200"), [(10, 60, 65, false)]);
    assert_eq!(outages("0kk.."), [(10, 30, 40, true)]);
}

#[test]
fn a_short_recovery_or_a_pause_does_not_split_an_outage() {
    assert_eq!(outages("kk00kk..........k0"), [(0, 170, 100, false)]);
    assert_eq!(outages("kk000000kk0").len(), 2);
}

#[test]
fn no_silence_ends_an_outage_but_one_failure_does_not_begin_the_next() {
    let hours = ".".repeat(1_080);
    for (seconds, expected) in [
        (format!("0k{hours}"), vec![(10, 20, 20, true)]),
        (format!("0k{hours}0."), vec![(10, 20, 20, false)]),
        (format!("0k{hours}k"), vec![(10, 10_830, 40, true)]),
        (format!("0k{hours}0k"), vec![(10, 20, 20, false), (10_830, 10_840, 20, true)]),
        (format!("01{hours}k"), vec![(10_820, 10_830, 20, true)]),
    ] {
        assert_eq!(outages(&seconds), expected, "{}", seconds.replace(&hours, " "));
    }
}

#[test]
fn some_errors_all_the_time_are_no_outage() {
    assert_eq!(outages("1920391"), []);
}

#[test]
fn denied_successes_are_urgent_if_they_go_on_or_if_their_retries_fail_too() {
    let level = |shop: Shop, denied, retries| {
        let mut traffic = shop.traffic();
        let rule = traffic.rules.get_mut("payments").unwrap();
        for (what, requests) in [(Statistic::NotDoneWithoutError, denied), (ReExecutions, retries)]
        {
            rule.totals.entry(what).or_default().add(START_S + 11 * 60, requests);
        }
        let now_s = START_S + 12 * 60;
        rule.denied_successes(rule.failing(now_s).as_ref(), now_s).map(|denied| denied.level)
    };
    let half_fails = || {
        healthy_until(12).with(
            10..12,
            "shop",
            10,
            &[NotDone, Failures, Statistic::NotDoneWithoutError],
        )
    };

    assert_eq!(level(healthy_until(10), 3, 2), Some(Note));
    assert_eq!(level(healthy_until(10), 12, 0), Some(Urgent));
    assert_eq!(level(healthy_until(12), 120, 60), None, "previews next to successes");
    assert_eq!(level(half_fails(), 120, 60), Some(Urgent));
    assert_eq!(level(half_fails(), 3, 60), None, "most failures have another cause");
}

#[test]
fn declines_under_a_fixed_name_need_a_person_when_a_partial_incident_becomes_total() {
    for (first_declines, later_declines, level) in [(40, 100, Urgent), (120, 30, Act)] {
        let shop = Shop::default()
            .with(0..30, "shop", 100, &[Succeeded])
            .with(30..31, "shop", 60, &[Succeeded])
            .with(30..31, "shop", first_declines, &[Declined])
            .with(31..36, "shop", later_declines, &[Declined]);
        assert_eq!(shop.under_a_fixed_name().level(36), Some(level), "{first_declines}");
    }
}

#[test]
fn declines_under_a_fixed_name_are_urgent_if_nobody_succeeds_although_customers_try_again() {
    for declines in [10, 25] {
        let shop = healthy_until(30).with(30..35, "shop", declines, &[Declined]);
        assert_eq!(shop.under_a_fixed_name().level(35), Some(Urgent), "{declines}");
    }
}

#[test]
fn a_bot_under_a_fixed_name_pages_nobody_when_customers_stop_for_the_night() {
    // Customers stop in minute 120. Each bot has a first minute, a gap, and a size of its bursts.
    for (bot, first_minute, gap_s, declines) in [
        ("steady", 0, 10, 1),
        ("slow", 0, 240, 1),
        ("new in the evening", 118, 10, 20),
        ("new and steady", 118, 10, 1),
        ("new in the last minute", 119, 10, 20),
        ("in frequent bursts", 110, 30, 30),
        ("in bursts", 119, 120, 100),
        ("in small bursts", 119, 120, 5),
    ] {
        let shop = healthy_until(120).with_bot(first_minute..240, gap_s, declines);
        assert_ne!(shop.under_a_fixed_name().level(240), Some(Urgent), "{bot}");
    }
}

#[test]
fn a_bot_under_a_fixed_name_hides_no_incident_that_follows_it() {
    // From minute 120 on, all or half of the customers get declines.
    for (bot, minutes, gap_s, declines) in [
        ("one burst", 118..119, 60, 300),
        ("ended a minute before", 115..119, 10, 50),
        ("ended with the incident", 115..120, 10, 50),
        ("ended soon after", 115..122, 10, 50),
        ("goes on", 110..130, 10, 5),
        ("goes on in bursts", 119..130, 120, 100),
    ] {
        for hit in [10, 5] {
            let shop = healthy_until(120)
                .with(120..130, "shop", 10 - hit, &[Succeeded])
                .with(120..130, "shop", hit, &[Declined])
                .with_bot(minutes.clone(), gap_s, declines);
            let traffic = shop.under_a_fixed_name().traffic();
            let failing = traffic.rules["payments"].failing(START_S + 130 * 60).unwrap();
            let expected = match (bot, hit) {
                ("one burst" | "goes on", 10) => Urgent,
                (_, 10) => Act,
                _ => Note,
            };
            assert_eq!(
                (failing.level, failing.leading),
                (expected, Declined),
                "{bot}, {hit} of 10"
            );
        }
    }
}

#[test]
fn an_incident_behind_a_bot_ends_when_customers_succeed_although_the_bot_goes_on() {
    let shop = |minute: u64| {
        healthy_until(120)
            .with(120..130, "shop", 10, &[Declined])
            .with(130..minute.min(140), "shop", 10, &[Succeeded])
            .with_bot(110..minute, 10, 20)
            .under_a_fixed_name()
    };
    assert_eq!(shop(130).level(130), Some(Act));
    assert_eq!(shop(135).level(135), Some(Note));
    assert_ne!(shop(200).level(200), Some(Urgent), "in the night after it");
}

#[test]
fn a_bot_that_paused_hides_no_incident_of_its_own_average_size() {
    // The bot's two bursts in the last minute are as many declines as a minute of the incident has.
    let shop =
        healthy_until(120).with(120..130, "shop", 10, &[Declined]).with_bot(110..120, 30, 30);
    assert_eq!(shop.under_a_fixed_name().level(130), Some(Act));
}

#[test]
fn an_incident_behind_a_bot_ends_for_good_although_traffic_is_lower_after_it() {
    for minute in [160, 240] {
        let shop = healthy_until(120)
            .with(120..150, "shop", 10, &[Declined])
            .with(150..minute, "shop", 4, &[Succeeded])
            .with_bot(110..minute, 10, 5);
        assert_ne!(shop.under_a_fixed_name().level(minute), Some(Urgent), "minute {minute}");
    }
}

#[test]
fn an_incident_ends_although_the_bot_that_hid_it_returns_or_grows() {
    let recovered = || {
        healthy_until(120).with(120..130, "shop", 10, &[Declined]).with(
            130..200,
            "shop",
            10,
            &[Succeeded],
        )
    };
    for (bot, first_run) in [("returns", 110..119), ("grows", 110..200)] {
        let shop = recovered().with_bot(first_run, 10, 10).with_bot(128..200, 10, 10);
        assert_ne!(shop.under_a_fixed_name().level(200), Some(Urgent), "{bot}");
    }
}

#[test]
fn a_partial_incident_stays_a_note_when_the_bot_that_hid_it_stops() {
    let shop = healthy_until(120).with(120..180, "shop", 5, &[Succeeded, Declined]);
    assert_eq!(shop.with_bot(110..130, 10, 4).under_a_fixed_name().level(180), Some(Note));
}

#[test]
fn a_partial_incident_behind_a_bot_stays_a_note_while_traffic_grows() {
    let shop = healthy_until(120)
        .with(120..130, "shop", 5, &[Succeeded, Declined])
        .with(130..150, "shop", 12, &[Succeeded, Declined])
        .with_bot(118..119, 60, 300);
    assert_eq!(shop.under_a_fixed_name().level(150), Some(Note));
}

#[test]
fn a_bot_that_changes_as_successes_fall_pages_nobody() {
    let shop = |before, after| {
        Shop::default().with(0..120, "shop", before, &[Succeeded]).with(
            120..130,
            "shop",
            after,
            &[Succeeded],
        )
    };
    for (bot, shop, minute) in [
        (
            "grows too little",
            shop(100, 0).with_bot(110..130, 10, 200).with_bot(120..130, 10, 25),
            130,
        ),
        ("grows too much", shop(10, 5).with_bot(110..130, 10, 20).with_bot(120..130, 10, 100), 130),
        (
            "has only just grown",
            shop(10, 0).with_bot(110..122, 10, 20).with_bot(120..122, 10, 15),
            122,
        ),
        ("began before the fall", shop(10, 5).with_bot(119..130, 10, 20), 130),
        ("began within a slow shop's last window", shop(4, 0).with_bot(119..130, 10, 12), 130),
    ] {
        assert_ne!(shop.under_a_fixed_name().level(minute), Some(Urgent), "{bot}");
    }
}
