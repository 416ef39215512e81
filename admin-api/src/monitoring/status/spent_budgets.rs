//! The status' texts for retry budgets that reject retries, and for the raises that operators have
//! answered them with.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_api::overview::status::{Finding, FindingKind, clock};
use latchkey_api::text::many;
use latchkey_state::StoreError;
use latchkey_state::budgets::Raise;
use latchkey_state::statistics::{Statistic, Width};

use super::Facts;
use super::findings::{line, of_rule, since};
use crate::Admin;
use crate::monitoring::evidence::{Evidence, Level};

/// Budgets count the rejections of the last minute, in whole buckets.
const BUDGETS_S: u64 = 70;

const PAGE: &str = "/budgets";

/// The active raise of each of these `rules`, in the namespaces that have traffic in `evidence`.
pub(super) async fn raises(
    admin: &Admin,
    evidence: &Evidence,
    rules: &[String],
) -> Result<BTreeMap<String, Raise>, StoreError> {
    let mut by_rule = BTreeMap::new();
    if rules.is_empty() {
        return Ok(by_rule);
    }

    let raises = admin.endpoint.budgets().raises().await?;
    let now = admin.driver.moment().now;
    for rule in BTreeSet::from_iter(rules) {
        let mut namespaces = evidence.namespaces.keys();
        if let Some(raise) = namespaces.find_map(|namespace| raises.of_rule(namespace, rule, now)) {
            by_rule.insert(rule.clone(), raise);
        }
    }
    Ok(by_rule)
}

impl Facts {
    /// A line for each rule whose retry budgets reject retries. While a rule's service is down,
    /// they are meant to, so it gets none. Afterwards you may want to raise them.
    pub(super) fn spent_budgets(&self) -> Vec<Finding> {
        let mut lines = Vec::new();
        for rule in BTreeSet::from_iter(&self.rejecting_rules) {
            let is_down =
                self.outages.outages.iter().any(|outage| outage.ongoing && outage.rule == *rule);
            if !is_down {
                lines.push(self.spent_budget(rule));
            }
        }
        lines
    }

    /// The line for `rule`, which names the client with the most rejected retries.
    fn spent_budget(&self, rule: &str) -> Finding {
        let since_s = self.evidence.now_s.saturating_sub(BUDGETS_S);
        let mut clients = Vec::new();
        for client in self.evidence.rules_named(rule).flat_map(|rule| rule.clients.values()) {
            let rejected = client.of(&[Statistic::OverBudget]).since(since_s);
            if rejected > 0 {
                clients.push((rejected, client));
            }
        }

        let mut text = format!("A retry budget of {rule} is rejecting retries");
        let mut level = Level::Act;
        let named = clients.iter().filter(|(_, client)| !client.name.is_empty());
        if let Some((_, client)) = named.max_by_key(|(rejected, _)| *rejected) {
            text += &format!(" of the client {}", client.name);
            if clients.len() > 1 {
                text += &format!(" and {}", many(clients.len() as u64 - 1, "other"));
            } else if client.successes.total() == 0 && self.evidence.has_worked(rule) {
                // The only client has never succeeded under a rule that works, so it may be a bot.
                level = Level::Note;
            }
        }

        let Some(raise) = self.raises.get(rule) else {
            let remedy = "If your service can take more retries, raise the budgets for a while.";
            return of_rule(rule, level, line(FindingKind::SpentBudgets, text, PAGE, remedy));
        };

        let until_s = raise.until_us.unix_s();
        let raised = format!("raised by {}/s until {}", raise.per_s, clock(until_s));
        if self.has_just_rejected(rule) {
            text += &format!(", although it is {raised}");
        } else {
            text =
                format!("The retry budgets of {rule} are {raised}, and no longer reject retries");
            level = Level::Note;
        }
        let remedy = "If this goes on, ask that client to retry less, or choose a higher raise.";
        of_rule(rule, level, since(until_s, line(FindingKind::SpentBudgets, text, PAGE, remedy)))
    }

    /// Whether a budget of `rule` has rejected a retry in the last whole bucket, or since.
    fn has_just_rejected(&self, rule: &str) -> bool {
        let bucket = Width::TenSeconds;
        let from_s = bucket.start(self.evidence.now_s).saturating_sub(bucket.seconds());
        self.evidence.total(rule, &[Statistic::OverBudget]).since(from_s) > 0
    }
}
