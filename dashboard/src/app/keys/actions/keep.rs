//! The fields of the "Keep longer" dialog, in which an operator postpones the expiry of stuck keys.

use latchkey_api::keys::KeySummary;
use latchkey_api::keys::retention::KEEP_DAYS_MAX;
use leptos::prelude::*;

use crate::app::widgets::fields::whole_number;
use crate::app::widgets::times::date_and_time;

/// The days in `text`, if a key can be kept for so long.
pub(super) fn valid_days(text: &str) -> Option<u32> {
    whole_number(text).filter(|days| (1..=KEEP_DAYS_MAX).contains(days))
}

/// When the first of `keys` expires, and the field for the days.
pub(super) fn fields(keys: &[KeySummary], days: RwSignal<String>) -> AnyView {
    let first_expiry = keys.iter().filter(|key| key.stuck).map(|key| key.expires_at_us).min();
    let which = if keys.len() == 1 { "The key" } else { "The first of these keys" };
    let expiry = first_expiry.map(|at| format!("{which} expires on {}. ", date_and_time(at)));

    view! {
        <p>
            {expiry}
            "After a key has expired, its next retry runs as a new request. Keeping a stuck key \
             longer decides nothing: it gives you time to check."
        </p>
        <label class="field">
            <span>{format!("Days from now, 1 to {KEEP_DAYS_MAX}")}</span>
            <input
                type="number"
                name="days"
                min="1"
                max=KEEP_DAYS_MAX.to_string()
                required
                bind:value=days
            />
        </label>
    }
    .into_any()
}
