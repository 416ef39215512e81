//! Judges the checklist items of `latchkey check --production` that compare the rules with the last hour's requests.

use latchkey_api::overview::status::FindingKind;
use latchkey_api::results::RequestResult;
use latchkey_api::statistics::{Sums, Whole};
use latchkey_core::config::{Execute, Rule};
use latchkey_core::time::{HOUR_S, SECOND_US};

use super::facts::Facts;
use super::judgement::{Flaw, Judgement, fails_if, unknown_if};

const TIMEOUT_MIN_MS: u32 = 10_000;

/// A key with a small response and its index, rounded up. `docs/performance.md` has the measurements.
const KEY_BYTES: u64 = 2_000;

pub(super) fn routes(facts: &Facts<'_>) -> Judgement {
    let mut names: Vec<_> = facts.rules()?.map(|rule| rule.name.as_str()).collect();
    names.dedup();
    match facts
        .running()?
        .status
        .findings
        .iter()
        .find(|finding| finding.kind == FindingKind::Unguarded)
    {
        Some(finding) => Err(Flaw::Fails(format!("{}.", finding.text))),
        None => Ok(format!("Envoy's routes reach each rule: {}.", names.join(", "))),
    }
}

pub(super) fn timeout(facts: &Facts<'_>) -> Judgement {
    let mut has_requests = false;
    for rule in facts.rules()? {
        if let Execute::Detached { timeout_ms, .. } = rule.execute {
            fails_if(
                timeout_ms < TIMEOUT_MIN_MS,
                format!("The rule {} waits only {timeout_ms} ms for your service.", rule.name),
            )?;
        }
        let sums = last_hour(facts, rule, |_| true)?;
        has_requests |= sums.first_executions + sums.observed.requests > 0;
        // Retries of one stuck key get this error too, so count only as many as there were attempts without a result.
        let lost = sums.count_of(RequestResult::OutcomeUnknown).min(sums.unknown_results);
        let are_mostly_errors = 2 * sums.unknown > sums.unknown_results;
        if are_many(lost, &sums) && are_mostly_errors {
            return Err(Flaw::FailsWith {
                what: format!(
                    "{} requests under the rule {} got an error that leaves their outcome unknown in the last hour.",
                    sums.unknown, rule.name
                ),
                remedy: "Your service has answered in time, so look for the cause in its log. For a 503, see the item `shedding`.",
            });
        }
        fails_if(
            are_many(lost, &sums),
            format!(
                "{lost} requests under the rule {} lost their response in the last hour.",
                rule.name
            ),
        )?;
    }
    unknown_if(!has_requests, "No request has reached your service in the last hour.")?;
    Ok("Your service responds within its time.".to_owned())
}

pub(super) fn client_keys(facts: &Facts<'_>) -> Judgement {
    for rule in facts.rules()? {
        // Scanners have no name.
        let named = last_hour(facts, rule, |whole| !whole.client.is_empty())?;
        let results = [
            RequestResult::KeyMissing,
            RequestResult::KeyInvalid,
            RequestResult::KeyReused,
            RequestResult::Unkeyed,
        ];
        let wrong = results.map(|result| named.count_of(result)).iter().sum::<u64>()
            + named.observed.key_reused
            + named.observed.alike;
        fails_if(
            !rule.key.is_session && are_many(wrong, &named),
            format!(
                "{wrong} requests under the rule {} had no key, or a wrong one, in the last hour.",
                rule.name
            ),
        )?;
    }
    for rule in facts.rules()? {
        let sums = last_hour(facts, rule, |_| true)?;
        let successes = sums.outcomes().succeeded + sums.redirected + sums.observed.succeeded;
        unknown_if(
            successes == 0,
            format!("No request under the rule {} has succeeded in the last hour.", rule.name),
        )?;
    }
    Ok("Payments succeed, and clients send valid keys.".to_owned())
}

pub(super) fn room(facts: &Facts<'_>) -> Judgement {
    let (setup, mut needed) = (&facts.running()?.setup, 0_u64);
    let mut rules: Vec<_> = facts.rules()?.collect();
    rules.sort_by_key(|rule| &rule.name);
    rules.dedup_by_key(|rule| &rule.name);
    for rule in rules {
        let (sums, hours) =
            (last_hour(facts, rule, |_| true)?, rule.terms.ttl_us.div_ceil(HOUR_S * SECOND_US));
        needed = needed.saturating_add(
            (sums.first_executions + sums.observed.requests).saturating_mul(hours * KEY_BYTES),
        );
    }
    let megabytes = |bytes: u64| bytes.div_ceil(1_000_000);
    let sizes = format!(
        "The store has {} MB, and its keys will take about {} MB",
        megabytes(setup.used_bytes),
        megabytes(needed)
    );
    let free = setup
        .free_bytes
        .ok_or_else(|| Flaw::Unknown(format!("{sizes}. It does not tell its free space.")))?;
    let what = format!("{sizes}. {} MB are free.", megabytes(free));
    fails_if(free < needed.saturating_sub(setup.used_bytes).max(setup.used_bytes / 4), &what)?;
    Ok(what)
}

fn last_hour(facts: &Facts<'_>, rule: &Rule, is_wanted: fn(&Whole) -> bool) -> Judgement<Sums> {
    let mut sums = Sums::default();
    facts
        .running()?
        .hour
        .iter()
        .filter(|whole| whole.rule == rule.name && is_wanted(whole))
        .for_each(|whole| sums.join(&whole.sums));
    Ok(sums)
}

/// At least 5 %, and more than the one or two that somebody has provoked for practice.
fn are_many(requests: u64, all: &Sums) -> bool {
    requests > 2 && 20 * requests >= all.results.values().sum::<u64>() + all.observed.requests
}
