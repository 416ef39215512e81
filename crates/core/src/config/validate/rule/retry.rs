//! Checks a rule's retry settings.

use super::Field;
use crate::bounds::RETRY_AFTER_MAX_S;
use crate::budget::{Budget, Limits, MIN_PER_S_MAX, RATIO_MAX, WINDOW_MAX_S};
use crate::config::{RetryRule, raw};
use crate::http::retry_after::Backoff;

/// The defaults of `min_per_s`, which lets rules with little traffic retry. A rule's is higher than
/// a client's, so that one client cannot use it up.
const RULE_MIN_PER_S: u32 = 10;
const CLIENT_MIN_PER_S: u32 = 1;

pub(super) fn retry(field: &Field<'_>, raw: &raw::Retry) -> RetryRule {
    let retry_after_max_s = raw.retry_after_max_s;
    field.at("retry_after_max_s").range(retry_after_max_s, 0, RETRY_AFTER_MAX_S);
    let budget = |name: &str, written: &Option<raw::RetryBudget>, default_min_per_s: u32| {
        written.as_ref().map(|written| limits(&field.at(name), written, default_min_per_s))
    };
    RetryRule {
        retry_after_max_s,
        backoff: backoff(&field.at("backoff"), &raw.backoff),
        budget: Budget {
            rule: budget("budget", &raw.budget, RULE_MIN_PER_S),
            client: budget("client_budget", &raw.client_budget, CLIENT_MIN_PER_S),
        },
    }
}

fn backoff(field: &Field<'_>, raw: &raw::Backoff) -> Backoff {
    let raw::Backoff { base_s, cap_s } = *raw;
    let has_base = field.at("base_s").range(base_s, 1, RETRY_AFTER_MAX_S);
    field.at("cap_s").range(cap_s, 1, RETRY_AFTER_MAX_S);
    if has_base && cap_s < base_s {
        field.at("cap_s").error(format!("{cap_s} s is less than base_s ({base_s} s)"));
    }
    Backoff { base_s, cap_s }
}

fn limits(field: &Field<'_>, raw: &raw::RetryBudget, default_min_per_s: u32) -> Limits {
    let raw::RetryBudget { ratio, min_per_s, window_s } = *raw;
    let min_per_s = min_per_s.unwrap_or(default_min_per_s);
    field.at("ratio").range(ratio, 0.0, RATIO_MAX);
    field.at("min_per_s").range(min_per_s, 0, MIN_PER_S_MAX);
    field.at("window_s").range(window_s, 1, WINDOW_MAX_S);

    let permille = (ratio * 1000.0).round();
    // The tolerance is small enough to detect a fourth decimal, and larger than a floating-point
    // rounding error.
    if (ratio * 1000.0 - permille).abs() > 1e-6 {
        field.at("ratio").error(format!("{ratio} has more than three decimals"));
    } else if permille == 0.0 && min_per_s == 0 {
        field.error("would never allow a retry. Set ratio or min_per_s");
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a whole number from 0 to 1000"
    )]
    let ratio_permille = permille as u32;
    Limits { ratio_permille, min_per_s, window_s }
}
