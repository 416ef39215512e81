//! Chooses a key's headline: the one word, such as "Succeeded" or "Unknown", that tells people
//! whether it was paid. It follows from what [`latchkey_core::standing`] says about the key's
//! record.
//!
//! Under `once_per`, one record stands for an order, and each key that is sent for it is a *try*.

use latchkey_api::keys::Headline;
use latchkey_core::label::Standing;
use latchkey_core::record::{FinalKind, Record, State};
use latchkey_state::Moment;

/// The headlines that any try passes on to its order, the strongest first. Without one of them, the
/// order has the headline of its current try.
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
    // A running try counts as unknown if its gateway is lost.
    match (tried.try_standing().unless_lost(tried, moment.now, moment.resumed_at), &tried.state) {
        (Standing::Running, _) => Headline::Running,
        (Standing::Succeeded, _) if tried.is_pending() => Headline::Pending,
        (Standing::Succeeded, _) => Headline::Succeeded,
        // An operator has recorded this failure while another key for the same order had paid, or
        // may have. "Declined" could make somebody ask for the money again.
        (Standing::Declined, State::Completed { outcome, .. }) if outcome.yields_to_other_key => {
            Headline::Unknown
        }
        // The service has redirected the request, and the client can still send it there.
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
