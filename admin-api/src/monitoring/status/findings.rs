//! The texts of the status that operators see. A finding is a problem that needs a person, and says
//! what to do. A note has the same type, `Finding`, but only informs.
//!
//! There is one finding for each kind and rule, however many keys or clients it has. An empty
//! remedy makes a line a note.
//!
//! Each method of `Facts` here checks one thing, and returns `None` or no lines if it finds
//! nothing. `evidence` has the statistics of the last day, and `open` the numbers of keys without a
//! final result.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::Named as _;
use latchkey_api::keys::stored_errors::ReplayedError;
use latchkey_api::outages::Outage;
use latchkey_api::overview::status::{Finding, FindingKind, Status, clock};
use latchkey_api::results::RequestResult;
use latchkey_api::statistics::Sums;
use latchkey_api::text::{many, quoted};
use latchkey_core::config::ADVICE_ON_503;
use latchkey_core::time::{HOUR_S, MINUTE_S};
use latchkey_state::statistics::Statistic;
use latchkey_state::stores::StoreRisk;

use super::Facts;
use crate::monitoring::evidence::{Level, RECENT_MINUTES};

/// The share of conflicts that gets a note, in per cent.
const CONFLICTS_HIGH: u64 = 10;

/// The fewest requests that make a meaningful rate.
const REQUESTS_MIN: u64 = 20;

/// The most outages that are over and get a line of their own.
const PAST_OUTAGES_MAX: usize = 3;

/// The most rules that a line names.
const RULES_MAX: usize = 10;

/// The most rules that get a line of their own for one kind.
const LINES_MAX: usize = 20;

/// The fewest replays of one stored error that are reported.
const REPLAYS_MIN: u64 = 10;

/// A form that has succeeded gets 303, and a declined payment 402. Their replays are no trouble.
const USUAL_STATUSES: [u16; 2] = [303, 402];

/// Gateways report rejected requests once they reach a server again. So one report means that the
/// trouble is over, and it only goes on if reports come in this many of the spans of the last
/// minute.
const FAILING_SPANS_MIN: usize = 3;

const UNCHECKED: &str = "/duplicates?checked=false";
const STUCK: &str = "/in-flight?stuck=true";
pub(super) const OUTAGES: &str = "/outages";

impl Facts {
    pub(crate) fn status(&self) -> Status {
        // Both have stopped calling. Only the requests of the lost ones are missing too, and their
        // finding replaces the general one about gateways.
        let (lost_gateways, silent_gateways) = self.silent_gateways();
        let gateways = if lost_gateways.is_some() { None } else { self.gateways() };
        let worst_first = [
            self.data_loss(),
            self.duplicates(),
            self.unavailable_now(),
            lost_gateways,
            self.store_risk().filter(|finding| !is_note(finding)),
            self.unanswered_questions(),
            self.stuck_keys(),
            self.approvals(),
            self.refused_events(),
            self.missing_addresses(),
            gateways.clone().filter(|finding| !is_note(finding)),
            // Once all duplicates are checked, this is only a note.
            if self.duplicates.count > 0 { self.observed_duplicates() } else { None },
        ];
        let mut findings: Vec<Finding> = worst_first.into_iter().flatten().collect();
        findings.extend(self.rules_of_gateways());

        let (rules, misses) = self.rules_and_misses();
        let mut notes = self.notes();
        let of_rules = [
            self.failing_payments(),
            self.unguarded_payments(),
            self.stored_errors(),
            self.spent_budgets(),
        ];
        for line in worst_of_each_rule(of_rules.concat()) {
            if is_note(&line) { notes.push(line) } else { findings.push(line) }
        }
        findings.sort_by_key(|finding| !finding.is_urgent);

        notes.extend(self.rules_with_only_misses(&rules, &misses));
        notes.extend(silent_gateways);
        notes.extend(gateways.filter(is_note));

        let evidence = self.recent_payments();
        Status { must_act: !findings.is_empty(), findings, notes, evidence, rules, misses }
    }

    /// The worst reason why Latchkey cannot serve gateways at present.
    fn unavailable_now(&self) -> Option<Finding> {
        if let Some(why) = &self.write_failure {
            return Some(unusable_store(why));
        }
        if let Some(finding) = self.rejected_gateways() {
            return Some(finding);
        }
        self.unavailable().filter(|finding| finding.is_urgent)
    }

    fn notes(&self) -> Vec<Finding> {
        let mut notes = Vec::from_iter(self.idle());
        notes.extend(self.observing_rules());
        notes.extend(self.unavailable().filter(|finding| !finding.is_urgent));
        notes.extend(self.passed_without_server());
        notes.extend(self.ignored_keys());
        notes.extend(self.addresses_of_unknown_rules());
        notes.extend(self.past_outages());

        // Each duplicate that observe mode has seen has an entry in the list of duplicates. If
        // somebody has checked all entries, a note is enough.
        if self.duplicates.count == 0 {
            notes.extend(self.observed_duplicates());
        }

        // These keys have timed out, but their response may still come and decide them.
        let listening = self.open.stuck.saturating_sub(self.open.needs_person);
        if listening > 0 {
            let text =
                format!("Gateways listen for the late responses to {}", many(listening, "key"));
            notes.push(line(FindingKind::StuckKeys, text, STUCK, ""));
        }
        if self.duplicates.is_cut && self.duplicates.count == 0 {
            let text = "May have run twice: only the newest entries were counted".to_owned();
            notes.push(line(FindingKind::SuspectedDuplicates, text, UNCHECKED, ""));
        }

        if self.unseen_sessions > 0 {
            let text = format!(
                "Nobody saw the end of a request in {}, so it may have paid",
                many(self.unseen_sessions, "session")
            );
            notes.push(line(FindingKind::UnseenSessions, text, "/in-flight", ""));
        } else if self.unknown_in_sessions > 0 {
            let requests = many(self.unknown_in_sessions, "request");
            let text =
                format!("At least {requests} of sessions may have paid. See `latchkey duplicates`");
            notes.push(line(FindingKind::UnseenSessions, text, UNCHECKED, ""));
        }

        notes.extend(self.many_conflicts());
        notes.extend(self.store_risk().filter(is_note));
        notes
    }

    fn idle(&self) -> Option<Finding> {
        let text = format!("No request was guarded in the last {RECENT_MINUTES} minutes");
        // The server counts a claim some seconds before its gateway reports the result.
        let is_idle = self
            .evidence
            .by_time
            .values()
            .all(|sums| sums.outcomes().total() + sums.requests() == 0);
        is_idle.then(|| line(FindingKind::Idle, text, "/traffic", ""))
    }

    fn observing_rules(&self) -> Option<Finding> {
        let rules =
            self.gateways.iter().flat_map(|fleet| &fleet.rules).filter(|rule| rule.observes);
        let names: Vec<&str> = rules.map(|rule| rule.rule.as_str()).collect();
        let text = match names.as_slice() {
            [] => return None,
            [rule] => format!("The rule {rule} only observes, and protects nothing"),
            several if several.len() > RULES_MAX => {
                format!("{} rules only observe, and protect nothing", several.len())
            }
            several => {
                format!("The rules {} only observe, and protect nothing", several.join(", "))
            }
        };
        Some(line(FindingKind::Observing, text, "/gateways", ""))
    }

    /// The worst risk. One that operators may have chosen on purpose has no remedy, and so is only
    /// a note.
    fn store_risk(&self) -> Option<Finding> {
        let (text, remedy) = match self.store_risks.first()? {
            StoreRisk::Evicts(policy) => (
                format!(
                    "Redis deletes keys when its memory is full, because its maxmemory-policy \
                     is {policy}"
                ),
                "Set that policy to noeviction. Retries of deleted keys can run again.",
            ),
            StoreRisk::UnknownPolicy => (
                "Redis may delete keys when its memory is full: Latchkey may not read its \
                 maxmemory-policy"
                    .to_owned(),
                "Grant the user `+info`. Or check that the policy is noeviction, and add \
                 `maxmemory_policy=noeviction` to the store's URL.",
            ),
            StoreRisk::CannotReconnect(error) => (
                format!("This server cannot open new connections to the store: {error}"),
                "Check the store's password, certificate and address. Requests fail when the \
                 present connections end.",
            ),
            StoreRisk::SweepFails(error) => (
                format!(
                    "This server cannot delete expired entries, so the store fills up: {error}"
                ),
                "If the store's disk is full, free or add 100 MB. Otherwise look for `sweep_` in \
                 the server's log, and check that the store's user may delete.",
            ),
            StoreRisk::MemoryOnly | StoreRisk::NoAppendOnlyFile => {
                ("Redis has no append-only file, so a crash can lose keys".to_owned(), "")
            }
            StoreRisk::AsynchronousStandby => {
                ("Postgres does not wait for a standby, so a failover can lose keys".to_owned(), "")
            }
            StoreRisk::NoFsync => {
                ("Postgres has fsync off, so a crash can lose keys".to_owned(), "")
            }
            StoreRisk::UnfencedMaster => {
                ("A Redis master that is cut off from its replicas can lose keys".to_owned(), "")
            }
        };
        Some(line(FindingKind::StoreAtRisk, text, "/", remedy))
    }

    /// Whether such `failures` were reported in enough of the last minute's spans of ten seconds.
    fn goes_on(&self, failures: fn(&Sums) -> u64) -> bool {
        let spans = self.evidence.by_time.range(self.evidence.now_s.saturating_sub(MINUTE_S)..);
        spans.filter(|(_, sums)| failures(sums) > 0).count() >= FAILING_SPANS_MIN
    }

    /// A gateway whose calls the servers keep rejecting. That is urgent, because it cannot report
    /// the errors that its clients get.
    fn rejected_gateways(&self) -> Option<Finding> {
        let text = "Servers keep rejecting a gateway, because its token or certificate is unknown \
                    or has expired";
        let remedy = "Give the gateway a token that the servers have. Its log says `the server \
                      rejected the token`.";
        self.goes_on(|sums| sums.rejected_calls)
            .then(|| urgent(line(FindingKind::Unavailable, text.to_owned(), "/gateways", remedy)))
    }

    /// A line for each of the latest outages that are over, and one for the rest.
    fn past_outages(&self) -> Vec<Finding> {
        let is_unavailable_shown = self.unavailable().is_some();
        let mut lines = Vec::new();
        let mut without_line = self.outages.total;
        for outage in &self.outages.outages {
            if outage.ongoing || (outage.rule.is_empty() && is_unavailable_shown) {
                without_line = without_line.saturating_sub(1);
            } else if lines.len() < PAST_OUTAGES_MAX {
                without_line = without_line.saturating_sub(1);
                lines.push(past_outage(outage));
            }
        }

        if without_line > 0 {
            let text = many(without_line as u64, "more outage");
            lines.push(line(FindingKind::Outage, text, OUTAGES, ""));
        }
        lines
    }

    fn data_loss(&self) -> Option<Finding> {
        let consequence = self.loss.as_ref()?.consequence();
        let text = "The store has lost data, so retries can run again".to_owned();
        let remedy = format!(
            "{consequence} Restore the store if you can, and then run `latchkey store acknowledge \
             --reason TEXT`."
        );
        Some(urgent(line(FindingKind::DataLoss, text, "/", &remedy)))
    }

    /// The requests that may have run twice. They stay until an operator has checked them, however
    /// old they are.
    fn duplicates(&self) -> Option<Finding> {
        let count = self.duplicates.count;
        let at_least = if self.duplicates.is_cut { "At least " } else { "" };
        let text = format!("{at_least}{} may have run twice", many(count, "request"));
        let remedy = "Look up each one in your service, and mark it as checked.";
        (count > 0).then(|| urgent(line(FindingKind::SuspectedDuplicates, text, UNCHECKED, remedy)))
    }

    /// Requests have failed because gateways could not reach a server or its store. That is urgent
    /// while it goes on, and a note afterwards.
    fn unavailable(&self) -> Option<Finding> {
        let (&last_s, _) =
            self.evidence.by_time.iter().rfind(|(_, sums)| sums.state_failures > 0)?;
        let spans = self.evidence.by_time.values();
        let rejected = match spans.map(|sums| sums.count_of(RequestResult::StateUnavailable)).sum()
        {
            0 => String::new(),
            requests => format!(": {} rejected", many(requests, "request")),
        };

        // Gateways count the requests that a loss stops like those in an outage.
        let has_loss = self.loss.is_some();
        if self.goes_on(|sums| sums.state_failures) {
            let (text, remedy) = if has_loss {
                (
                    "The loss or an outage keeps stopping requests",
                    "If that goes on after you have acknowledged the loss, read the gateways' logs.",
                )
            } else {
                (
                    "Gateways keep losing Latchkey",
                    "Check the servers, the store and the network. The gateways' logs say why.",
                )
            };
            let text = format!("{text}{rejected}");
            return Some(urgent(line(FindingKind::Unavailable, text, "/gateways", remedy)));
        }

        let last = clock(last_s);
        let text = if has_loss {
            format!("The loss or an outage has stopped requests, last at {last}{rejected}")
        } else {
            format!("Latchkey was unavailable until {last}{rejected}")
        };
        Some(Finding { times_s: vec![last_s], ..line(FindingKind::Unavailable, text, OUTAGES, "") })
    }

    /// Under a rule with `ask`, the server asks the service whether a request took effect. This
    /// names the address that has given no valid answer for the longest time.
    fn unanswered_questions(&self) -> Option<Finding> {
        let address = self.failing_addresses.iter().min_by_key(|address| address.since_s)?;
        let others = match self.failing_addresses.len() - 1 {
            0 => String::new(),
            others => format!(" Other failing addresses: {others}."),
        };
        let text = format!(
            "Questions about {} have got no valid answer from {} since {}",
            address.rules.join(", "),
            address.host,
            clock(address.since_s)
        );
        let advice = if address.is_lookup {
            "Check the lookup's URL and credential with `latchkey lookup-test`."
        } else {
            "Repair the endpoint. Latchkey goes on asking, so you need not decide its keys."
        };
        let remedy = format!("{} {advice}{others}", address.failure);
        let finding = line(FindingKind::UnansweredQuestions, text, "/in-flight", &remedy);
        Some(Finding { times_s: vec![address.since_s], ..urgent(finding) })
    }

    fn stuck_keys(&self) -> Option<Finding> {
        let keys = self.open.needs_person;
        let more = if self.open.more { "More than " } else { "" };
        let text = format!("{more}{} {} a decision", many(keys, "stuck key"), need(keys));
        let mut remedy =
            "Find out which requests went through, and resolve or release their keys.".to_owned();
        if self.proposed_stuck_keys > 0 {
            let proposed = many(self.proposed_stuck_keys, "key");
            remedy = if self.proposed_stuck_keys < keys || self.open.more {
                format!("{remedy} For {proposed}, a proposal already waits for approval.")
            } else {
                "For each of them, a proposal already waits for approval.".to_owned()
            };
        }
        if self.held_after_503 > 0 {
            remedy += &format!(" {} got a 503. {ADVICE_ON_503}", many(self.held_after_503, "key"));
        }
        (keys > 0).then(|| line(FindingKind::StuckKeys, text, STUCK, &remedy))
    }

    fn approvals(&self) -> Option<Finding> {
        let proposals = self.open.needs_approval;
        let text = format!("{} {} approval", many(proposals, "proposal"), need(proposals));
        let page = "/in-flight?needs_approval=true";
        let remedy = "Approve or decline each change.";
        (proposals > 0).then(|| line(FindingKind::Proposals, text, page, remedy))
    }

    fn refused_events(&self) -> Option<Finding> {
        let deliveries: u64 = self.refused.events.iter().map(|event| event.deliveries).sum();
        let text =
            format!("Events did not reach your service: {} refused", many(deliveries, "request"));
        let remedy = "Fix the cause, and have the sender deliver them again.";
        (deliveries > 0).then(|| line(FindingKind::RefusedEvents, text, "/conflicts", remedy))
    }

    /// Errors that were stored as a key's outcome, so that retries get them too. A *run* is a
    /// sudden burst of one such error. The largest run comes first, and then the most frequent
    /// replay.
    fn stored_errors(&self) -> Vec<Finding> {
        let stored = [Statistic::RefusedByService, Statistic::Redirected, Statistic::Unknown];
        let mut lines = Vec::new();
        for error in &self.stored_errors {
            if error.run > 0
                || (error.replays >= REPLAYS_MIN && !USUAL_STATUSES.contains(&error.status))
            {
                let time = (error.first_at_us.unix_s()).saturating_sub(HOUR_S)..u64::MAX;
                let are_few = self.evidence.are_few(&error.rule, &stored, &time);
                let level = if are_few { Level::Note } else { Level::Act };
                lines.push(of_rule(&error.rule, level, stored_error(error)));
            }
        }
        lines
    }

    fn missing_addresses(&self) -> Option<Finding> {
        let (text, flag) = match self.rules_without_address.as_slice() {
            [] => return None,
            [rule] => (
                format!("The rule {rule} says ask, but this server has no address for it"),
                format!("--ask {rule}=URL"),
            ),
            several => (
                format!(
                    "The rules {} say ask, but this server has no address for them",
                    several.join(", ")
                ),
                "--ask RULE=URL for each".to_owned(),
            ),
        };
        let remedy = format!("Start every server with {flag}");
        Some(line(FindingKind::MissingAddress, text, STUCK, &remedy))
    }

    /// A note if a setting names a rule that no live gateway has. A misspelt name in `lookup` has no
    /// other sign: its keys just stay stuck.
    fn addresses_of_unknown_rules(&self) -> Option<Finding> {
        let live =
            self.gateways.as_ref().map(|fleet| &fleet.rules).filter(|live| !live.is_empty())?;
        let mut unknown: Vec<&str> = self.rules_with_address.iter().map(String::as_str).collect();
        unknown.retain(|name| live.iter().all(|live| live.rule != *name));
        if unknown.is_empty() {
            return None;
        }

        let text = format!(
            "This server's `lookup` or `ask` names a rule that no gateway has: {}",
            unknown.join(", ")
        );
        Some(line(FindingKind::MissingAddress, text, "/gateways", ""))
    }

    /// A note if many requests found their key running. These conflicts are duplicates that
    /// Latchkey has stopped, so they need nobody.
    fn many_conflicts(&self) -> Option<Finding> {
        let sum =
            |number: fn(&Sums) -> u64| self.evidence.by_time.values().map(number).sum::<u64>();
        let requests = sum(|sums| sums.outcomes().total());
        // In per cent, rounded.
        let share = (100 * sum(Sums::all_conflicts) + requests / 2).checked_div(requests)?;
        let text = format!("{share} % of requests found their key running");
        let is_high = requests >= REQUESTS_MIN && share >= CONFLICTS_HIGH;
        is_high.then(|| line(FindingKind::Conflicts, text, "/conflicts", ""))
    }

    fn observed_duplicates(&self) -> Option<Finding> {
        let day = &self.observations.day;
        let found = match (day.orders_paid_twice, day.ran_twice()) {
            (0, 0) => return None,
            (0, requests) => format!("{} ran twice", many(requests, "request")),
            (orders, _) => format!("{} paid twice", many(orders, "order")),
        };
        let text = format!("Observe mode: {found} in 24 hours");
        let remedy =
            "Check them in the list of duplicates, and let the rule enforce if it still observes.";
        Some(line(FindingKind::ObservedDuplicates, text, "/traffic", remedy))
    }
}

const fn is_note(line: &Finding) -> bool {
    line.remedy.is_empty()
}

/// The worst line for each kind and rule. Rules over [`LINES_MAX`] share a line without a rule.
fn worst_of_each_rule(mut all: Vec<Finding>) -> Vec<Finding> {
    all.sort_by_key(|line| (!line.is_urgent, is_note(line)));
    let mut rules_by_kind = BTreeMap::<&str, BTreeSet<String>>::new();
    all.retain_mut(|line| {
        let rules = rules_by_kind.entry(line.kind.name()).or_default();
        if rules.len() >= LINES_MAX && !rules.contains(&line.rule) {
            line.rule.clear();
            line.text += ". Further rules are left out";
        }
        rules.insert(line.rule.clone())
    });
    all
}

/// `finding` for this `rule` and `level`. A note loses its remedy.
pub(super) fn of_rule(rule: &str, level: Level, finding: Finding) -> Finding {
    let remedy = if level == Level::Note { String::new() } else { finding.remedy };
    Finding { rule: rule.to_owned(), is_urgent: level == Level::Urgent, remedy, ..finding }
}

fn stored_error(error: &ReplayedError) -> Finding {
    let ReplayedError { status, rule, .. } = error;
    let text = if error.run > 0 {
        let requests = many(error.run, "request");
        format!("{requests} suddenly got a {status} from {rule}, and their retries get it too")
    } else {
        let replays = many(error.replays, "replay");
        format!("Clients keep getting a stored {status} from {rule} ({replays})")
    };

    let remedy = if error.can_rerun {
        let rule = quoted(rule);
        let location = if error.needs_location { " --location URL" } else { "" };
        format!(
            "If a deploy or a proxy has caused this, fix it, and then let the retries run: \
                 latchkey keys rerun --rule {rule} --status {status}{location}"
        )
    } else {
        "Fix the cause. These requests may have had an effect, so check each key.".to_owned()
    };
    line(FindingKind::StoredErrors, text, "/stored-errors", &remedy)
}

pub(super) fn unusable_store(why: &str) -> Finding {
    let text = format!(
        "This server cannot write to the store, so new requests fail: {}",
        why.trim_end_matches('.')
    );
    urgent(line(
        FindingKind::Unavailable,
        text,
        "/",
        "Check the store's disk, its memory, and the network to it.",
    ))
}

/// A line that is not urgent. `page` is the dashboard's page with the details.
pub(super) fn line(kind: FindingKind, text: String, page: &str, remedy: &str) -> Finding {
    Finding {
        kind,
        rule: String::new(),
        is_urgent: false,
        text,
        remedy: remedy.to_owned(),
        page: page.to_owned(),
        times_s: Vec::new(),
    }
}

pub(super) fn urgent(finding: Finding) -> Finding {
    Finding { is_urgent: true, ..finding }
}

/// `finding` with the time that its text mentions.
pub(super) fn since(at_s: u64, finding: Finding) -> Finding {
    Finding { times_s: vec![at_s], ..finding }
}

const fn need(number: u64) -> &'static str {
    if number == 1 { "needs" } else { "need" }
}

/// The note for an outage that is over. Its stuck keys are left out, because the line for all stuck
/// keys has them.
fn past_outage(outage: &Outage) -> Finding {
    let title = outage.title(clock);
    let text = match outage.waiting {
        0 => title,
        1 => format!("{title}. 1 key still waits"),
        waiting => format!("{title}. {} still wait", many(waiting, "key")),
    };
    let times_s = vec![outage.from_s, outage.to_s];
    Finding { rule: outage.rule.clone(), times_s, ..line(FindingKind::Outage, text, OUTAGES, "") }
}
