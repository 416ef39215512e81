//! Judges the checklist items of `latchkey check --production` that compare the rules with the last
//! hour's requests.

use latchkey_api::overview::status::FindingKind;
use latchkey_api::results::RequestResult;
use latchkey_api::statistics::{Sums, Whole};
use latchkey_api::text::many;
use latchkey_core::config::Rule;

use super::facts::{Facts, known};
use super::judgement::ItemResult::{Fail, Question};
use super::judgement::{Judgement, RUN_STATUS, fails_if, unknown_if};

/// Up to this many requests without a valid key may be tests by hand. Before a rule has real
/// traffic, such tests are most of its requests.
const TESTS_BY_HAND_MAX: u64 = 9;

pub(super) fn routes(facts: &Facts<'_>) -> Judgement {
    facts.filters()?;
    let Some(finding) = facts.finding(FindingKind::Unguarded)? else { return Ok(()) };
    Err(Fail.with_remedy(format!("{}.", finding.text), RUN_STATUS))
}

/// Fails if many requests of a rule have ended without a known result, as after a short timeout.
pub(super) fn timeout(facts: &Facts<'_>) -> Judgement {
    let mut has_requests = false;
    for Rule { name, .. } in facts.rules()? {
        let sums = last_hour(facts, |whole| whole.rule == *name)?;
        has_requests |= sums.first_executions + sums.observed.requests > 0;
        let what = format!(
            "{} under the rule {name} ended without a known result in the last hour.",
            many(sums.unknown_results, "request")
        );

        // Retries of one stuck key get this error too, so count only as many as there were attempts
        // without a result.
        let lost = sums.count_of(RequestResult::OutcomeUnknown).min(sums.unknown_results);
        // `sums.unknown` counts the failures that may have had an effect, as after a lost response.
        // If these are the majority, the item's usual advice about timeouts does not fit.
        let are_mostly_errors = 2 * sums.unknown > sums.unknown_results;
        if are_many(lost, &sums) && are_mostly_errors {
            return Err(Fail.with_remedy(what, RUN_STATUS));
        }
        fails_if(are_many(lost, &sums), what)?;
    }
    unknown_if(!has_requests, "No request has reached your service in the last hour.")
}

/// Fails if many of the rule's requests had a missing, invalid or reused key.
pub(super) fn client_keys(facts: &Facts<'_>, Rule { name, key, .. }: &Rule) -> Judgement {
    // Leave out requests without a client, which may come from scanners.
    let named = last_hour(facts, |whole| whole.rule == *name && !whole.client.is_empty())?;
    let wrong = named.count_of(RequestResult::KeyMissing)
        + named.count_of(RequestResult::KeyInvalid)
        + named.count_of(RequestResult::KeyReused)
        + named.observed.key_reused;
    let are_many_wrong = are_many(wrong, &named) && !key.is_session;
    let what =
        format!("{wrong} requests under the rule {name} lacked a valid key in the last hour.");
    fails_if(are_many_wrong && wrong > TESTS_BY_HAND_MAX, &what)?;

    let sums = last_hour(facts, |whole| whole.rule == *name)?;
    unknown_if(
        sums.outcomes().succeeded + sums.redirected + sums.observed.succeeded == 0,
        format!("No request under the rule {name} has succeeded in the last hour."),
    )?;

    if are_many_wrong {
        return Err(Question.because(format!("{what} Were they all your own tests?")));
    }
    Ok(())
}

/// Adds up the wanted rows. A `Whole` has the whole hour's sums for one rule and client.
fn last_hour(facts: &Facts<'_>, is_wanted: impl Fn(&Whole) -> bool) -> Judgement<Sums> {
    let mut sums = Sums::default();
    for whole in known(&facts.hour)?.wholes.iter().filter(|whole| is_wanted(whole)) {
        sums.join(&whole.sums);
    }
    Ok(sums)
}

/// Whether `requests` are at least 5 % of `all`, and more than the one or two that somebody has
/// provoked for practice.
fn are_many(requests: u64, all: &Sums) -> bool {
    requests > 2 && 20 * requests >= all.results.values().sum::<u64>() + all.observed.requests
}
