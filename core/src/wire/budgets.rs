//! Encodes and decodes the protobuf messages for retry budgets.

use super::WireError;
use super::checks::{Decoded, micros};
use super::state_v1 as wire;
use crate::budget::{
    Budget, Denied, Limits, MIN_PER_S_MAX, RATIO_PERMILLE_MAX, Scope, WINDOW_MAX_S,
};
use crate::operation::Verdict;

pub(super) fn encode_budget(budget: Budget) -> Option<wire::Budget> {
    let limits = |limits: Limits| {
        let Limits { ratio_permille, min_per_s, window_s } = limits;
        wire::Limits { ratio_permille, min_per_s, window_s }
    };
    let Budget { rule, client } = budget;
    (budget != Budget::default())
        .then(|| wire::Budget { rule: rule.map(limits), client: client.map(limits) })
}

pub(super) fn decode_budget(budget: Option<wire::Budget>) -> Decoded<Budget> {
    let limits = |it: wire::Limits| {
        let ranges = [
            ("ratio_permille", it.ratio_permille, 0, RATIO_PERMILLE_MAX),
            ("min_per_s", it.min_per_s, 0, MIN_PER_S_MAX),
            ("window_s", it.window_s, 1, WINDOW_MAX_S),
        ];
        match ranges.into_iter().find(|(_, it, min, max)| !(min..=max).contains(&it)) {
            Some((field, ..)) => Err(WireError::OutOfRange(field)),
            None => Ok(Limits {
                ratio_permille: it.ratio_permille,
                min_per_s: it.min_per_s,
                window_s: it.window_s,
            }),
        }
    };
    let Some(wire::Budget { rule, client }) = budget else { return Ok(Budget::default()) };
    Ok(Budget { rule: rule.map(limits).transpose()?, client: client.map(limits).transpose()? })
}

pub(super) fn encode_over_budget(scope: Scope, denied: Denied, window_s: u32) -> wire::OverBudget {
    let scope = match scope {
        Scope::Rule => wire::BudgetScope::Rule,
        Scope::Client => wire::BudgetScope::Client,
    };
    let Denied { quota, after_us } = denied;
    wire::OverBudget { scope: scope.into(), quota, after_us, window_s }
}

pub(super) fn decode_over_budget(it: wire::OverBudget) -> Decoded<Verdict> {
    let scope = match it.scope() {
        wire::BudgetScope::Unspecified => return Err(WireError::OutOfRange("scope")),
        wire::BudgetScope::Rule => Scope::Rule,
        wire::BudgetScope::Client => Scope::Client,
    };
    let after_us = micros(it.after_us, "after_us")?;
    let denied = Denied { quota: it.quota, after_us };
    Ok(Verdict::OverBudget { scope, denied, window_s: it.window_s })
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
            let denied = Denied { quota: 11, after_us: 1_500_000 };
            let verdict = Verdict::OverBudget { scope, denied, window_s: 10 };
            assert_eq!(decode_over_budget(encode_over_budget(scope, denied, 10)), Ok(verdict));
        }
        let nobody = wire::OverBudget::default();
        assert_eq!(decode_over_budget(nobody), Err(WireError::OutOfRange("scope")));
    }
}
