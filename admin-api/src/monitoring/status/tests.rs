//! Which facts become which lines.

use latchkey_api::gateways::GatewayRule;
use latchkey_api::outages::Outage;
use latchkey_api::overview::status::{Finding, FindingKind};
use latchkey_api::statistics::Sums;
use latchkey_core::time::StoreTime;

use super::*;

const NOW_S: u64 = 900;

/// One gateway and one payment, and nothing else.
fn calm() -> Facts {
    let fleet =
        Fleet { gateways: 1, workers: 1, configurations: 1, versions: 1, ..Fleet::default() };
    let evidence = recent(vec![span(0, Sums { first_executions: 1, ..Sums::default() })]);
    Facts { evidence, gateways: Some(fleet), ..Facts::default() }
}

fn recent(spans: Vec<(u64, Sums)>) -> Evidence {
    let mut evidence = Evidence::default();
    (evidence.now_s, evidence.by_time) = (NOW_S, spans.into_iter().collect());
    evidence
}

fn span(start_s: u64, mut sums: Sums) -> (u64, Sums) {
    sums.derive_missing_results();
    (start_s, sums)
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
fn ordinary_traffic_and_keys_that_are_asked_about_need_nobody() {
    let sums = Sums { first_executions: 90, replays: 5, conflicts: 5, ..Sums::default() };
    let open = Open { in_progress: 4, retryable: 2, asking: 3_000, ..Open::default() };
    assert!(!Facts { evidence: recent(vec![span(0, sums)]), open, ..calm() }.status().must_act);
}

#[test]
fn a_server_that_gateways_cannot_call_does_not_miss_them() {
    assert!(Facts { gateways: Some(Fleet::default()), ..calm() }.status().must_act);
    assert!(!Facts { gateways: None, ..calm() }.status().must_act);
}

#[test]
fn a_setting_for_a_rule_that_no_gateway_has_is_a_note() {
    let notes = |live_rules: &[&str]| {
        let live =
            |rule: &&str| GatewayRule { rule: (*rule).to_owned(), observes: false, workers: 1 };
        let mut facts = Facts { rules_with_address: ["payout".to_owned()].into(), ..calm() };
        facts.gateways.as_mut().unwrap().rules = live_rules.iter().map(live).collect();
        texts(facts.status().notes).concat()
    };
    assert!(notes(&["payouts"]).ends_with("no gateway has: payout"));
    assert_eq!(notes(&["payout", "orders"]) + &notes(&[]), "");
}

#[test]
fn the_worst_problem_comes_first() {
    let open = Open { stuck: 1, needs_person: 1, needs_approval: 1, ..Open::default() };
    let mut facts = Facts { open, gateways: Some(Fleet::default()), ..calm() };
    facts.duplicates.count = 5;
    facts.rejecting_rules = vec!["payments".to_owned()];
    facts.rules_without_address = vec!["payments".to_owned(), "orders".to_owned()];
    assert_eq!(
        texts(facts.status().findings),
        [
            "5 requests may have run twice",
            "1 stuck key needs a decision",
            "1 proposal needs approval",
            "The rules payments, orders say ask, but this server has no address for them",
            "No gateways connected in the last minute",
            "A retry budget of payments is rejecting retries",
        ]
    );
}

#[test]
fn an_outage_that_is_over_is_one_line_and_needs_nobody() {
    let status = Facts { outages: outages(25, false), ..calm() }.status();
    assert!(!status.must_act);
    let first = status.notes[0].text_with(|at_s| format!("{at_s} s"));
    assert_eq!(first, "rule-0 was down from 0 s to 60 s. 252 keys still wait");
    assert_eq!(texts(status.notes)[3..], ["22 more outages"]);
}

#[test]
fn each_kind_and_rule_is_one_finding_and_an_outage_covers_its_budgets() {
    let mut facts = Facts { outages: outages(2, true), ..calm() };
    facts.rejecting_rules = ["rule-0", "healthy", "healthy"].map(str::to_owned).to_vec();
    let status = facts.status();
    let found: Vec<_> = status.findings.iter().map(|line| (line.kind, &*line.rule)).collect();
    assert_eq!(
        found,
        [
            (FindingKind::Outage, "rule-0"),
            (FindingKind::Outage, "rule-1"),
            (FindingKind::SpentBudgets, "healthy")
        ]
    );
    assert_eq!(status.findings[0].text, "rule-0 has been down since 00:00:00 UTC");
    assert_eq!(status.notes, []);
}

#[test]
fn a_quiet_outage_needs_a_person_unless_gateways_have_dropped_its_rule() {
    for (live_rule, must_act) in [("rule-0", true), ("renamed", false)] {
        let mut facts = Facts { outages: outages(1, true), ..calm() };
        facts.outages.outages[0].is_quiet = true;
        facts.outages.outages[0].not_sent = 15;
        facts.gateways.as_mut().unwrap().rules =
            vec![GatewayRule { rule: live_rule.to_owned(), observes: false, workers: 1 }];

        let status = facts.status();
        let line = status.findings.iter().chain(&status.notes).next().unwrap();
        assert_eq!((status.must_act, line.is_urgent), (must_act, false), "{live_rule}");
        assert_eq!(
            line.text_with(|at_s| format!("{at_s} s")),
            "No recovery seen: rule-0 went down at 0 s, and last failed at 60 s"
        );
    }
}

#[test]
fn the_remedy_for_stuck_keys_names_the_proposals_that_wait() {
    let remedy = |proposed_stuck_keys| {
        let open = Open { stuck: 2, needs_person: 2, ..Open::default() };
        Facts { open, proposed_stuck_keys, ..calm() }.status().findings.remove(0).remedy
    };
    assert!(!remedy(0).contains("proposal"));
    assert!(remedy(1).starts_with("Find out") && remedy(1).contains("For 1 key, a proposal"));
    assert_eq!(remedy(2), "For each of them, a proposal already waits for approval.");
}

#[test]
fn the_findings_of_one_kind_are_bounded() {
    let rejecting_rules = (0..500).map(|nth| format!("rule-{nth}")).collect();
    let findings = Facts { rejecting_rules, ..calm() }.status().findings;
    assert_eq!((findings.len(), &*findings[20].rule), (21, ""));
}

#[test]
fn a_cut_count_of_duplicates_says_so_also_if_it_is_zero() {
    let mut facts = calm();
    facts.duplicates.is_cut = true;
    assert!(texts(facts.status().notes)[0].contains("only the newest"));
    facts.duplicates.count = 7;
    assert_eq!(texts(facts.status().findings), ["At least 7 requests may have run twice"]);
    assert!(facts.status().notes.is_empty());
}

#[test]
fn an_outage_of_latchkey_is_one_calm_line_with_its_time_unless_it_goes_on() {
    let status = |times_s: &[u64]| {
        let results = BTreeMap::from([("idempotency-state-unavailable".to_owned(), 10)]);
        let failures = || Sums { state_failures: 10, results: results.clone(), ..Sums::default() };
        let spans = times_s.iter().map(|at_s| span(*at_s, failures())).collect();
        let outages = OutageList { outages: vec![Outage::default()], total: 1 };
        Facts { evidence: recent(spans), outages, ..calm() }.status()
    };
    let over = status(&[600, 610, 620]);
    assert!(!over.must_act);
    assert_eq!(
        texts(over.notes),
        ["Latchkey was unavailable until 00:10:20 UTC: 30 requests rejected"]
    );
    assert!(!status(&[NOW_S]).must_act);
    let going_on = status(&[NOW_S - 40, NOW_S - 20, NOW_S]);
    assert!(going_on.findings[0].is_urgent && going_on.notes.is_empty());
}

#[test]
fn requests_that_an_open_loss_stops_are_no_outage_that_is_over() {
    let results = BTreeMap::from([("idempotency-state-unavailable".to_owned(), 10)]);
    let evidence = recent(vec![(600, Sums { state_failures: 10, results, ..Sums::default() })]);
    let outages = OutageList { outages: vec![Outage::default()], total: 1 };
    let loss = StoreLoss {
        cause: String::new(),
        from_us: StoreTime(0),
        until_us: StoreTime(1),
        stops_by_default: true,
    };
    let status = Facts { evidence, outages, loss: Some(loss), ..calm() }.status();
    assert_eq!(status.findings[0].kind, FindingKind::DataLoss);
    assert_eq!(
        texts(status.notes),
        ["The loss or an outage has stopped requests, last at 00:10:00 UTC: 10 requests rejected"]
    );
}

#[test]
fn an_open_loss_that_keeps_stopping_requests_does_not_blame_the_network() {
    let failures = |at_s| span(at_s, Sums { state_failures: 10, ..Sums::default() });
    let evidence = recent([NOW_S - 40, NOW_S - 20, NOW_S].map(failures).into());
    let loss = StoreLoss {
        cause: String::new(),
        from_us: StoreTime(0),
        until_us: StoreTime(1),
        stops_by_default: true,
    };
    let findings = Facts { evidence, loss: Some(loss), ..calm() }.status().findings;
    assert!(texts(findings)[1].starts_with("The loss or an outage keeps stopping requests"));
}

#[test]
fn requests_that_passed_in_an_outage_are_not_called_rejected() {
    let results = BTreeMap::from([("bypassed".to_owned(), 10)]);
    let evidence = recent(vec![(600, Sums { state_failures: 10, results, ..Sums::default() })]);
    let notes = texts(Facts { evidence, ..calm() }.status().notes);
    assert_eq!(notes.last().unwrap(), "Latchkey was unavailable until 00:10:00 UTC");
}

#[test]
fn duplicates_in_observe_mode_need_a_person_until_they_are_checked() {
    let mut facts = calm();
    facts.observations.day.prevented = 2;
    assert_eq!(texts(facts.status().notes), ["Observe mode: 2 requests ran twice in 24 hours"]);
    assert!(!facts.status().must_act);
    facts.duplicates.count = 1;
    facts.observations.day.orders_paid_twice = 1;
    assert_eq!(texts(facts.status().findings)[1], "Observe mode: 1 order paid twice in 24 hours");
}

#[test]
fn a_stored_error_gets_a_line_unless_it_is_rare_or_a_usual_answer() {
    for (status, replays, run, must_act) in [
        (404, 10, 0, true),
        (302, 10, 0, true),
        (405, 0, 25, true),
        (404, 9, 0, false),
        (402, 500, 0, false),
    ] {
        let error = ReplayedError {
            namespace: "shop".to_owned(),
            rule: "payments".to_owned(),
            status,
            replays,
            run,
            first_at_us: StoreTime(0),
            last_at_us: StoreTime(0),
            rerun_at_us: None,
            can_rerun: true,
            needs_location: false,
        };
        let facts = Facts { stored_errors: vec![error], ..calm() };
        assert_eq!(facts.status().must_act, must_act, "{replays} times {status}");
    }
}

#[test]
fn many_conflicts_are_a_note_because_they_are_stopped_duplicates() {
    let lines = |conflicts, first_executions| {
        let sums = Sums { conflicts, first_executions, ..Sums::default() };
        let status = Facts { evidence: recent(vec![span(0, sums)]), ..calm() }.status();
        (status.findings.len(), status.notes.len())
    };
    assert_eq!([lines(5, 5), lines(50, 50)], [(0, 0), (0, 1)]);
}

#[test]
fn a_store_that_may_lose_keys_needs_a_person_unless_operators_may_have_chosen_that() {
    for (risk, must_act) in [
        (StoreRisk::Evicts("volatile-lru".to_owned()), true),
        (StoreRisk::UnknownPolicy, true),
        (StoreRisk::CannotReconnect("wrong password".to_owned()), true),
        (StoreRisk::SweepFails("disk is full".to_owned()), true),
        (StoreRisk::NoAppendOnlyFile, false),
        (StoreRisk::AsynchronousStandby, false),
        (StoreRisk::NoFsync, false),
        (StoreRisk::UnfencedMaster, false),
    ] {
        let status = Facts { store_risks: vec![risk.clone()], ..calm() }.status();
        let kinds: Vec<_> =
            status.findings.iter().chain(&status.notes).map(|line| line.kind).collect();
        assert_eq!(
            (status.must_act, kinds),
            (must_act, vec![FindingKind::StoreAtRisk]),
            "{risk:?}"
        );
    }
}

#[test]
fn a_gateway_whose_token_is_rejected_again_and_again_needs_a_person() {
    let must_act = |times_s: &[u64]| {
        let rejected = |at_s: &u64| span(*at_s, Sums { rejected_calls: 40, ..Sums::default() });
        Facts { evidence: recent(times_s.iter().map(rejected).collect()), ..calm() }
            .status()
            .must_act
    };
    assert!(must_act(&[NOW_S - 20, NOW_S - 10, NOW_S]));
    assert!(!must_act(&[NOW_S]) && !must_act(&[600, 610, 620]));
}

#[test]
fn a_rule_that_only_observes_is_named() {
    let mut facts = calm();
    let rule = |rule: &str, observes| GatewayRule { rule: rule.to_owned(), observes, workers: 1 };
    facts.gateways.as_mut().unwrap().rules = vec![rule("payments", false), rule("refunds", true)];
    assert_eq!(
        texts(facts.status().notes),
        ["The rule refunds only observes, and protects nothing"]
    );
    assert!(!facts.status().must_act);
}
