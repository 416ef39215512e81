//! `latchkey check --against`: reports what happens to retries of stored keys when their requests
//! move from an old rule to a new rule, or to no rule.
//!
//! A `Move` is one such group of requests. Its `from` and `to` have the indexes of the rules.

use latchkey_core::config::{MissingClient, Previous, Rule, RuleMode};
use latchkey_core::record::OnAmbiguous;

use super::naming::Loss;
use super::report::retention;
use super::requests::Move;
use super::{Lint, Report, clients, naming, orders, protections, sessions};
use crate::finding::Finding;
use crate::read::Handling;

/// Appended to the advice if the new rule has a fingerprint that the old rule does not know.
const ROLLOUT: &str = ". During the rollout, retries of new keys get 503 at old gateways, which \
                       lack the new fingerprint";

const ONLY_NEW_KEYS: &str = "no change. Rely on the new value only for new keys";

const KEEP_ASKING: &str = "give all servers `--ask` for this rule for as long as a gateway or a \
                           stored key has `ask`. Your service must be able to answer for earlier \
                           keys too. Keys under `hold` still need a person";

pub(super) fn check(moved: &Move, report: &mut Report<'_>) {
    let old = &report.old.config.rules[moved.from];
    let keys = format!(
        "of the rule `{}`, such as for {}. They last {}",
        old.name,
        moved.example,
        retention(&[old])
    );

    if let Handling::Rule(to) = moved.to {
        let new = &report.new.config.rules[to];
        // A rule that is paused for its switch to enforce has not guarded these requests yet.
        let was_paused = report.old.config.paused.rules.contains(&old.name);
        match new.mode {
            RuleMode::Enforce if was_paused || old.mode == RuleMode::Observe => {
                report.found.enforced.extend([old.name.clone(), new.name.clone()]);
            }
            RuleMode::Observe if was_paused => {
                report.found.abandoned.insert(old.name.clone());
                return;
            }
            RuleMode::Enforce | RuleMode::Observe => {}
        }
    }

    let mut change = RuleChange { old, moved, keys, report };
    let keep = "keep a rule for these requests until their keys expire";
    match moved.to {
        Handling::Rule(to) => {
            if old.key.is_session || change.report.new.config.rules[to].key.is_session {
                sessions::check(moved, to, &change.keys, change.report);
            } else {
                change.compare(to);
            }
            orders::check(moved, to, report);
            protections::check(moved.from, to, report);
        }
        _ if old.mode == RuleMode::Observe => {}
        Handling::Pass if old.key.is_session => {
            let what = "requests of one session can overlap. No rule guards them now";
            change.add(Lint::UnguardedNow, "rules", what, "keep a rule for these requests");
        }
        Handling::Pass => {
            change.add(
                Lint::UnguardedNow,
                "rules",
                "retries run again. No rule guards them now",
                keep,
            );
        }
        Handling::Reject => {
            let what = "retries get 403. No rule matches now".to_owned();
            let finding = change.report.finding(Lint::KeysRefused, "rules", what, keep);
            let keys = Some(change.keys.clone());
            change.report.found.push(Finding { keys, is_unmatched: true, ..finding });
        }
        Handling::UnknownRule => {
            let what = "retries get 500. Their route names a rule that does not exist";
            let instead = "keep the rule's name. If the routes change too, pass Envoy's \
                           configurations to `--envoy` and `--against`";
            change.add(Lint::KeysRefused, "rules", what, instead);
        }
    }
}

struct RuleChange<'a, 'r> {
    old: &'a Rule,
    moved: &'r Move,
    /// Describes the affected keys and their retention, for findings.
    keys: String,
    report: &'r mut Report<'a>,
}

impl RuleChange<'_, '_> {
    fn add(&mut self, lint: Lint, field: &str, what: &str, instead: &str) {
        self.report.add_for(&self.keys, lint, field, what.to_owned(), instead);
    }

    fn compare(&mut self, to: usize) {
        let new = &self.report.new.config.rules[to];
        let mode = format!("rules[{to}].mode");
        match (self.old.mode, new.mode) {
            (RuleMode::Observe, RuleMode::Observe) => {}
            (RuleMode::Observe, RuleMode::Enforce) => {
                let what = "retries of observed requests get 409. The rule now enforces";
                let instead = "switch with `latchkey apply`, or else all gateways quickly. Keep \
                               `namespace`, `client` and `key` in this step";
                self.add(Lint::EnforcedNow, &mode, what, instead);
            }
            (RuleMode::Enforce, RuleMode::Observe) => {
                let what = "retries run again. The rule now only observes";
                let instead = protections::restore(new, "mode", &"enforce".into());
                self.add(Lint::KeysForgotten, &mode, what, &instead);
            }
            (RuleMode::Enforce, RuleMode::Enforce) => {
                self.compare_namings(new, to);
                self.compare_terms(new, to);
                clients::check_source(self.old, to, self.report);
            }
        }
    }

    /// Checks that the new rule finds the stored keys. A *naming* is one set of the settings by
    /// which a key is stored and compared, such as namespace, client and fingerprint.
    fn compare_namings(&mut self, new: &Rule, to: usize) {
        let mut olds = naming::before(&self.report.old.config, self.moved);
        let news = naming::all(&self.report.new.config, new);
        if new.client.missing == MissingClient::Reject {
            if self.old.client.missing == MissingClient::Anonymous {
                let field = format!("rules[{to}].client.missing");
                let what = "retries of clients without a name get 400";
                self.add(
                    Lint::KeysRefused,
                    &field,
                    what,
                    "keep `anonymous` until all clients have names",
                );
            }
            // No `previous` helps anonymous clients, so compare only the keys of clients that have
            // a name.
            for old in &mut olds {
                old.client.missing = MissingClient::Reject;
            }
        }

        let stored =
            olds.iter().flat_map(|old| old.fingerprints.iter().map(move |recipe| (old, recipe)));
        let mut losses = stored.map(|(old, recipe)| naming::loss(old, recipe, &news));
        // The first result is about the old rule's current naming (`olds[0]`) and fingerprint. The
        // others are about its `previous` settings.
        if let Some(Some(loss)) = losses.next() {
            self.report_loss(loss, &olds, &news, to);
        }

        if let Some(Loss { field, .. }) = losses.flatten().next() {
            let what = format!("keys with an earlier `{field}` are no longer recognised");
            let instead = "keep `previous`, `previous_namespace` and `fingerprint.previous` until \
                           their keys expire. If you change another field, add its old value to \
                           each entry of `previous`";
            self.add(Lint::PreviousRemoved, &format!("rules[{to}].previous"), &what, instead);
        }
    }

    /// Reports that the new rule `to` loses the keys of the old rule's current naming, `olds[0]`.
    fn report_loss(&mut self, loss: Loss, olds: &[Previous], news: &[Previous], to: usize) {
        let new = &self.report.new.config.rules[to];
        let Loss { lint, field, mut what } = loss;
        if lint == Lint::KeysForgotten && orders::finds(news, &olds[0]) {
            // The new rule still finds the orders of `once_per`, which stop a second payment.
            what = format!(
                "retries of declined keys may run again, but no order is paid twice. You change \
                 `{field}`"
            );
        } else if field != "key.header" && naming::finds_marks(&self.old.previous, news) {
            // The new rule finds the pointers (*marks*) that the old rule stored under its
            // `previous` settings, which block retries at first.
            what = what.replace("run again", "get 503 at first, and later run again");
        }

        let field =
            if field == "namespace" { field.to_owned() } else { format!("rules[{to}].{field}") };
        let is_known = |recipe| olds.iter().any(|old| naming::knows(old, recipe));
        let remark = if new.fingerprints.first().is_none_or(is_known) { "" } else { ROLLOUT };
        let mut finding = self.report.finding(lint, &field, what, remark);
        finding.keys = Some(self.keys.clone());
        self.report.remedies.add(finding, self.report.old, self.moved, to);
    }

    /// Checks the settings that say how a key is treated once it is found.
    fn compare_terms(&mut self, new: &Rule, to: usize) {
        let limit = new.request_body_max_bytes;
        if limit < self.old.request_body_max_bytes {
            let what = format!("retries with bodies of more than {limit} bytes get 413");
            let instead = "lower the limit only after the keys of larger requests have expired";
            self.add(
                Lint::KeysRefused,
                &format!("rules[{to}].request_body_max_bytes"),
                &what,
                instead,
            );
        }

        let outcomes = [&self.old.statuses, &new.statuses];
        if outcomes.iter().any(|statuses| statuses.redefines_success())
            && outcomes[0].checksum() != outcomes[1].checksum()
        {
            let what = "stored responses keep the meaning that the old `outcomes` gave them";
            let instead = "no change. Under `once_per`, reopen each order whose decline the old \
                           rule took for a success";
            self.add(Lint::KeysKeepOldTerms, &format!("rules[{to}].outcomes"), what, instead);
        }

        let before = self.old.terms;
        let after = new.terms;
        // Each entry has a field, whether it has changed, and which value applies to stored keys.
        let terms = [
            ("ttl_s", before.ttl != after.ttl, "old"),
            ("held_ttl_s", before.held_ttl != after.held_ttl, "old"),
            ("retry.attempts_max", before.attempts_max != after.attempts_max, "lower"),
            ("on_ambiguous", before.on_ambiguous != after.on_ambiguous, "stricter"),
            ("second_person", before.second_person != after.second_person, "old"),
            ("label_repeats", before.label_repeats != after.label_repeats, "old"),
            ("key.upstream", before.derives_key != after.derives_key, "old"),
        ];
        for (field, _, which) in terms.into_iter().filter(|(_, differs, _)| *differs) {
            let what = format!("the {which} `{field}` applies to stored keys");
            let asks = [before.on_ambiguous, after.on_ambiguous].contains(&OnAmbiguous::Ask);
            let instead = if field == "on_ambiguous" && asks { KEEP_ASKING } else { ONLY_NEW_KEYS };
            self.add(Lint::KeysKeepOldTerms, &format!("rules[{to}].{field}"), &what, instead);
        }
    }
}
