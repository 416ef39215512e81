//! Checks a rule's retry settings.

use super::{At, Checked, error, range};
use crate::bounds::RETRY_AFTER_MAX_S;
use crate::budget::{Budget, Limits, MIN_PER_S_MAX, RATIO_MAX, WINDOW_MAX_S};
use crate::config::{RetryRule, raw};
use crate::http::retry_after::Backoff;

pub(super) fn retry(path: At<'_>, raw: &raw::Retry) -> Checked<RetryRule> {
    let retry_after_max_s = raw.retry_after_max_s;
    range(&path("retry.retry_after_max_s"), retry_after_max_s, 0, RETRY_AFTER_MAX_S)?;
    let limits = |field: &str, raw: &Option<raw::RetryBudget>| {
        let limits = raw.as_ref().map(|raw| limits(path, field, raw));
        limits.transpose()
    };
    Ok(RetryRule {
        retry_after_max_s,
        backoff: backoff(path, &raw.backoff)?,
        budget: Budget {
            rule: limits("retry.budget", &raw.budget)?,
            client: limits("retry.client_budget", &raw.client_budget)?,
        },
    })
}

fn backoff(path: At<'_>, raw: &raw::Backoff) -> Checked<Backoff> {
    let raw::Backoff { base_s, cap_s } = *raw;
    range(&path("retry.backoff.base_s"), base_s, 1, RETRY_AFTER_MAX_S)?;
    range(&path("retry.backoff.cap_s"), cap_s, 1, RETRY_AFTER_MAX_S)?;
    if cap_s < base_s {
        let reason = format!("{cap_s} s is less than base_s ({base_s} s)");
        return error(path("retry.backoff.cap_s"), reason);
    }
    Ok(Backoff { base_s, cap_s })
}

fn limits(path: At<'_>, field: &str, raw: &raw::RetryBudget) -> Checked<Limits> {
    let at = |name: &str| path(&format!("{field}.{name}"));
    let raw::RetryBudget { ratio, min_per_s, window_s } = *raw;
    range(&at("ratio"), ratio, 0.0, RATIO_MAX)?;
    range(&at("min_per_s"), min_per_s, 0, MIN_PER_S_MAX)?;
    range(&at("window_s"), window_s, 1, WINDOW_MAX_S)?;
    let permille = (ratio * 1000.0).round();
    // Smaller than a fourth decimal, and larger than a rounding error.
    if (ratio * 1000.0 - permille).abs() > 1e-6 {
        return error(at("ratio"), format!("{ratio} has more than three decimals"));
    }
    if permille == 0.0 && min_per_s == 0 {
        let reason = "would never allow a retry. Set ratio or min_per_s";
        return error(path(field), reason);
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a whole number from 0 to 1000"
    )]
    let ratio_permille = permille as u32;
    Ok(Limits { ratio_permille, min_per_s, window_s })
}
