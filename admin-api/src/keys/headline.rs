//! Chooses a key's headline: the one word, such as "Succeeded" or "Unknown", that tells people
//! whether it was paid. It follows from what [`latchkey_core::standing`] says about the key's
//! record.

use latchkey_api::keys::Headline;
use latchkey_core::label::Standing;
use latchkey_core::record::{FinalKind, Record, State};
use latchkey_state::Moment;

/// If any try of an order has one of these, the order has the first.
const OUTRANKING: [Headline; 4] =
    [Headline::Succeeded, Headline::Pending, Headline::Unknown, Headline::Running];

/// The headline of a key, or of an order with all its tries.
pub(super) fn of_record(record: &Record, moment: Moment) -> Headline {
    for headline in OUTRANKING {
        if record.tries().any(|tried| of_try(tried, moment) == headline) {
            return headline;
        }
    }
    of_try(record, moment)
}

/// The headline of one try: one of the keys that were sent for an order. Outside of an order, a
/// key's record is its only try.
pub(super) fn of_try(tried: &Record, moment: Moment) -> Headline {
    match (tried.try_standing().unless_lost(tried, moment.now, moment.resumed_at), &tried.state) {
        (Standing::Running, _) => Headline::Running,
        (Standing::Succeeded, _) if tried.is_pending() => Headline::Pending,
        (Standing::Succeeded, _) => Headline::Succeeded,
        // Another key with its label may have paid, so "Declined" could make an operator ask for
        // the money again.
        (Standing::Declined, State::Completed { outcome, .. }) if outcome.yields_to_other_key => {
            Headline::Unknown
        }
        // The request can still follow its redirect.
        (Standing::Declined, State::Completed { outcome, .. })
            if outcome.kind == FinalKind::Moved =>
        {
            Headline::NotDone
        }
        (Standing::Declined, _) => Headline::Declined,
        (Standing::WaitsForRetry, _) => Headline::NotDone,
        (Standing::Unknown, _) => Headline::Unknown,
    }
}
