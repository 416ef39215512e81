//! Before a key that an unknown outcome had blocked runs again, checks that no other key with its
//! label has paid. A label is the user's own name for the operation, such as an order number.
//!
//! An operator releases key A of order 1001 at noon. At one, the customer pays that order with key
//! B. At two, a forgotten tab retries A. B did not exist when the release was checked, so A's claim
//! checks again.

use super::{LabelledKey, Standing};
use crate::record::Record;
use crate::time::StoreTime;
use crate::transition::OtherKeysVerdict;

/// Another key of the same client, with the same label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LabelPeer {
    /// The key's state: from its current record, or else from the index of keys by label.
    pub note: LabelledKey,
    /// Whether the key has a record without a result, so that it can still succeed or fail.
    pub is_open: bool,
}

/// Whether the key with this `record` may run, given the other keys with its label. `others` is
/// `None` if those keys could not be read.
#[must_use]
pub fn verdict(record: &Record, others: Option<&[LabelPeer]>) -> OtherKeysVerdict {
    // When an operator released this key in spite of the other keys, or 0 if nobody has. Only what
    // those keys did after that time counts.
    let accepted_at = record.attempts.other_keys_accepted_at;
    // Without knowledge of the other keys, run only if an operator has accepted that risk.
    let Some(others) = others else {
        let is_accepted = accepted_at > StoreTime(0);
        return if is_accepted { OtherKeysVerdict::Run } else { OtherKeysVerdict::Hold };
    };

    let mut verdict = OtherKeysVerdict::Run;
    for LabelPeer { note: other, is_open } in others {
        // Two orders with one label are different operations, such as a payment and its refund.
        if other.is_order && record.is_order() {
            continue;
        }

        // A fencing token is also the timestamp of the claim that got it.
        let has_run_since = StoreTime(other.fence) > accepted_at;
        match other.standing {
            Standing::Succeeded if other.at_us > accepted_at => {
                return OtherKeysVerdict::Hold;
            }
            Standing::Running | Standing::Unknown if has_run_since => {
                // Waiting helps only if the other key can still get a result.
                if !is_open {
                    return OtherKeysVerdict::Hold;
                }
                verdict = OtherKeysVerdict::Wait;
            }
            Standing::Succeeded
            | Standing::Running
            | Standing::Unknown
            | Standing::WaitsForRetry
            | Standing::Declined => {}
        }
    }
    verdict
}
