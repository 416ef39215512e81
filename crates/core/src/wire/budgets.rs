//! Encodes and decodes the protobuf messages for retry budgets.

use std::time::Duration;

use super::WireError;
use super::checks::{Decoded, micros_in_range};
use super::state_v1 as wire;
use crate::budget::{
    Budget, Denied, Limits, MIN_PER_S_MAX, RATIO_PERMILLE_MAX, Scope, WINDOW_MAX_S,
};
use crate::operation::Verdict;
use crate::time::micros;

/// `None` for a rule without retry budgets, which the default `Budget` stands for.
pub(super) fn encode_budget(budget: Budget) -> Option<wire::Budget> {
    if budget == Budget::default() {
        return None;
    }

    Some(wire::Budget {
        rule: budget.rule.map(encode_limits),
        client: budget.client.map(encode_limits),
    })
}

pub(super) fn decode_budget(budget: Option<wire::Budget>) -> Decoded<Budget> {
    let Some(budget) = budget else { return Ok(Budget::default()) };

    Ok(Budget {
        rule: budget.rule.map(decode_limits).transpose()?,
        client: budget.client.map(decode_limits).transpose()?,
    })
}

fn encode_limits(limits: Limits) -> wire::Limits {
    let Limits { ratio_permille, min_per_s, window_s } = limits;
    wire::Limits { ratio_permille, min_per_s, window_s }
}

fn decode_limits(limits: wire::Limits) -> Decoded<Limits> {
    let wire::Limits { ratio_permille, min_per_s, window_s } = limits;

    if ratio_permille > RATIO_PERMILLE_MAX {
        return Err(WireError::OutOfRange("ratio_permille"));
    }
    if min_per_s > MIN_PER_S_MAX {
        return Err(WireError::OutOfRange("min_per_s"));
    }
    if !(1..=WINDOW_MAX_S).contains(&window_s) {
        return Err(WireError::OutOfRange("window_s"));
    }

    Ok(Limits { ratio_permille, min_per_s, window_s })
}

pub(super) fn encode_over_budget(scope: Scope, denied: Denied, window_s: u32) -> wire::OverBudget {
    let scope = match scope {
        Scope::Rule => wire::BudgetScope::Rule,
        Scope::Client => wire::BudgetScope::Client,
    };
    let Denied { quota, after } = denied;
    wire::OverBudget { scope: scope.into(), quota, after_us: micros(after), window_s }
}

pub(super) fn decode_over_budget(message: wire::OverBudget) -> Decoded<Verdict> {
    let scope = match message.scope() {
        wire::BudgetScope::Unspecified => return Err(WireError::OutOfRange("scope")),
        wire::BudgetScope::Rule => Scope::Rule,
        wire::BudgetScope::Client => Scope::Client,
    };
    let after_us = micros_in_range(message.after_us, "after_us")?;
    let denied = Denied { quota: message.quota, after: Duration::from_micros(after_us) };
    Ok(Verdict::OverBudget { scope, denied, window_s: message.window_s })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { ratio_permille: 100, min_per_s: 1, window_s: 10 };

    #[test]
    fn present_and_absent_retry_budgets_round_trip() {
        let short = Limits { window_s: 1, ..LIMITS };
        for budget in [
            Budget::default(),
            Budget { rule: Some(LIMITS), client: None },
            Budget { rule: Some(LIMITS), client: Some(short) },
        ] {
            assert_eq!(decode_budget(encode_budget(budget)), Ok(budget));
        }
        assert_eq!(encode_budget(Budget::default()), None);
    }

    #[test]
    fn retry_budget_limits_out_of_range_are_rejected() {
        for (limits, field) in [
            (Limits { ratio_permille: 1001, ..LIMITS }, "ratio_permille"),
            (Limits { min_per_s: 1_000_001, ..LIMITS }, "min_per_s"),
            (Limits { window_s: 0, ..LIMITS }, "window_s"),
            (Limits { window_s: 3601, ..LIMITS }, "window_s"),
        ] {
            let budget = Budget { rule: None, client: Some(limits) };
            let refused = decode_budget(encode_budget(budget));
            assert_eq!(refused, Err(WireError::OutOfRange(field)));
        }
    }

    #[test]
    fn the_reply_for_an_exhausted_retry_budget_round_trips() {
        for scope in [Scope::Rule, Scope::Client] {
            let denied = Denied { quota: 11, after: Duration::from_millis(1_500) };
            let verdict = Verdict::OverBudget { scope, denied, window_s: 10 };
            assert_eq!(decode_over_budget(encode_over_budget(scope, denied, 10)), Ok(verdict));
        }
        let nobody = wire::OverBudget::default();
        assert_eq!(decode_over_budget(nobody), Err(WireError::OutOfRange("scope")));
    }
}
