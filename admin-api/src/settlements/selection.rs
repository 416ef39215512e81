//! Turns the keys that an operator has selected into the batches of a background job (a
//! settlement), so that they change without the operator's browser.
//!
//! A batch is a `Part`. Each key gets a line in a part, and the line's `Step` says what to do:
//! release the key so that its retry runs, resolve it with a response, or keep it for longer.

use latchkey_api::keys::operations::{BULK_MAX, Selected};
use latchkey_api::selections::{SELECTION_MAX, SelectionChange};
use latchkey_api::text::count;
use latchkey_settlements::{LineVerdict, Paid, Tally};

use super::run::parts::{PART_BYTES, Part, SavedLine, Step};
use crate::http::problem::{ApiError, ApiResult};
use crate::keys::names::identity;
use crate::keys::operations::{keep, supplied};

/// Each key's step has its own copy of the response. This limits all copies together.
const RESPONSES_BYTES_MAX: usize = 32 << 20;

/// What the steps of all keys have in common.
struct Template {
    verdict: LineVerdict,
    /// The response to record. `None` unless the keys are resolved.
    paid: Option<Paid>,
    /// Whether a key also changes while its request is running.
    force: bool,
    keep_days: Option<u32>,
}

impl Template {
    /// Fails if the change would fail for every key.
    fn of(change: SelectionChange) -> ApiResult<Self> {
        let release =
            Self { verdict: LineVerdict::ToRelease, paid: None, force: false, keep_days: None };
        match change {
            SelectionChange::Release { force } => Ok(Self { force, ..release }),
            SelectionChange::Resolve { force, status, response } => {
                supplied::outcome(status, response.clone())?;
                let paid = Some(Paid { status, response });
                Ok(Self { verdict: LineVerdict::ToResolve, paid, force, ..release })
            }
            SelectionChange::Keep { days } => {
                keep::check_days(days)?;
                Ok(Self { verdict: LineVerdict::ToKeep, keep_days: Some(days), ..release })
            }
        }
    }

    fn line(&self, key: &Selected) -> ApiResult<SavedLine> {
        let step = Step {
            identity: identity(&key.identity)?.to_hex(),
            seen: key.seen,
            proposal: key.proposal.clone(),
            paid: self.paid.clone(),
            evidence: None,
            is_selected: true,
            force: self.force,
            keep_days: self.keep_days,
        };
        Ok(SavedLine::of_selected_key(step, self.verdict))
    }
}

/// The number of lines with each planned verdict, and the parts that make `change` to each of
/// `keys`.
pub(super) fn split(keys: &[Selected], change: SelectionChange) -> ApiResult<(Tally, Vec<Part>)> {
    if keys.is_empty() || keys.len() > SELECTION_MAX {
        let number = count(keys.len() as u64);
        let most = count(SELECTION_MAX as u64);
        let why = format!("keys: {number} is out of range. Select 1 to {most} keys.");
        return Err(ApiError::unprocessable(why));
    }

    let template = Template::of(change)?;
    // This divisor is never 0: without a response, the JSON is `null`.
    let response_bytes = serde_json::to_string(&template.paid).map_or(1, |json| json.len());
    let keys_max = RESPONSES_BYTES_MAX / response_bytes;
    if keys.len() > keys_max {
        return Err(ApiError::unprocessable(format!(
            "The response is too long for {} keys. Shorten it, or select up to {} keys at a time.",
            count(keys.len() as u64),
            count(keys_max as u64)
        )));
    }

    let keys_per_part = (PART_BYTES / response_bytes).clamp(1, BULK_MAX);
    let mut parts = Vec::new();
    for chunk in keys.chunks(keys_per_part) {
        let lines = chunk.iter().map(|key| template.line(key)).collect::<ApiResult<Vec<_>>>()?;
        let is_first = parts.is_empty();
        parts.push(Part::of_selection(lines, is_first));
    }
    Ok((Tally::of(keys.iter().map(|_| template.verdict)), parts))
}
