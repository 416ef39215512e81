//! Icons. Each state has its own shape, as well as a name and a colour.

use latchkey_api::keys::{Headline, KeyState};
use leptos::prelude::*;

use crate::logic::words::Tone;

/// A drawing of 16 by 16, in the colour of the text around it. Screen readers pass over it.
#[component]
pub(crate) fn Icon(
    /// The SVG content: one of this module's constants.
    paths: &'static str,
) -> impl IntoView {
    view! {
        <svg class="icon" viewBox="0 0 16 16" aria-hidden="true" focusable="false" inner_html=paths>
        </svg>
    }
}

pub(crate) const KEY: &str =
    r#"<circle cx="4.75" cy="8" r="2.75"/><path d="M7.5 8h7v2.5M12 8v1.75"/>"#;
pub(crate) const OVERVIEW: &str = r#"<rect x="2" y="2" width="5" height="5" rx="1"/><rect x="9" y="2" width="5" height="5" rx="1"/><rect x="2" y="9" width="5" height="5" rx="1"/><rect x="9" y="9" width="5" height="5" rx="1"/>"#;
pub(crate) const FLIGHT: &str =
    r#"<path d="M2 5h8.5M8 2.5 10.5 5 8 7.5M14 11H5.500M8 8.500 5.500 11 8 13.5"/>"#;
pub(crate) const CONFLICT: &str = r#"<path d="M2 4h3l6 8h3M2 12h3l2-2.700M9 6.700 11 4h3"/>"#;
pub(crate) const BUDGET: &str = r#"<path d="M2.500 12a6.500 6.500 0 1 1 11 0M8 9l2.700-3.500"/><circle cx="8" cy="9.500" r="1"/>"#;
pub(crate) const CHART: &str =
    r#"<path d="M3 13.500V9M6.300 13.500V4M9.700 13.500V7M13 13.500V2.500"/>"#;
pub(crate) const GATEWAY: &str = r#"<rect x="2" y="2.5" width="12" height="4.500" rx="1"/><rect x="2" y="9" width="12" height="4.500" rx="1"/><path d="M4.500 4.750h.01M4.500 11.250h.01"/>"#;
pub(crate) const LOG: &str = r#"<path d="M5 4h9M5 8h9M5 12h6M2 4h.01M2 8h.01M2 12h.01"/>"#;
pub(crate) const FILE: &str =
    r#"<path d="M3.500 2h5.500l3.500 3.500V14h-9zM9 2v3.500h3.500M6 9h4M6 11.500h4"/>"#;
pub(crate) const PERSON: &str = r#"<circle cx="8" cy="5" r="2.750"/><path d="M2.500 14c.6-3 2.700-4.500 5.500-4.500s4.900 1.500 5.500 4.500"/>"#;
pub(crate) const SEARCH: &str =
    r#"<circle cx="7" cy="7" r="4.500"/><path d="m10.500 10.500 3.500 3.500"/>"#;
pub(crate) const SCHEME: &str =
    r#"<circle cx="8" cy="8" r="6"/><path d="M8 2a6 6 0 0 1 0 12z" fill="currentColor"/>"#;
pub(crate) const COPY: &str = r#"<rect x="5.500" y="5.500" width="8" height="8" rx="1.500"/><path d="M10.500 5.500v-2A1.500 1.500 0 0 0 9 2H4a1.500 1.500 0 0 0-1.500 1.500V9A1.500 1.500 0 0 0 4 10.500h1.500"/>"#;
pub(crate) const GO: &str = r#"<path d="M5 3.500v9l7.500-4.500z"/>"#;
pub(crate) const PAUSE: &str = r#"<path d="M5.500 3.500v9M10.500 3.500v9"/>"#;
pub(crate) const CHECK: &str =
    r#"<circle cx="8" cy="8" r="6"/><path d="m5.250 8.250 2 2 3.500-4.250"/>"#;
pub(crate) const WARN: &str =
    r#"<path d="M8 2.200 14.300 13.300H1.700z"/><path d="M8 6.500v3M8 11.400h.01"/>"#;
pub(crate) const BAD: &str = r#"<path d="M5.300 2h5.400L14 5.300v5.400L10.700 14H5.300L2 10.700V5.300z"/><path d="M8 5v3.500M8 11h.01"/>"#;
const BUSY: &str = r#"<circle cx="8" cy="8" r="6"/><path d="M8 4.500V8l2.500 1.500"/>"#;
const LOST: &str = r#"<circle cx="8" cy="8" r="6" stroke-dasharray="2.600 2.100"/><path d="M6.500 6.500a1.600 1.600 0 1 1 2.200 1.500c-.5.200-.7.500-.7 1M8 11h.01"/>"#;
pub(crate) const AGAIN: &str =
    r#"<path d="M13.500 8A5.500 5.500 0 1 1 11.700 3.900"/><path d="M13.700 1.800v3h-3"/>"#;
const CROSS: &str =
    r#"<circle cx="8" cy="8" r="6"/><path d="m5.750 5.750 4.500 4.500m0-4.500-4.500 4.500"/>"#;
const DASH: &str = r#"<circle cx="8" cy="8" r="6"/><path d="M5.250 8h5.500"/>"#;
const DOTS: &str = r#"<circle cx="8" cy="8" r="6"/><path d="M5.250 8h.01M8 8h.01M10.750 8h.01"/>"#;
const HELD: &str =
    r#"<rect x="3" y="7" width="10" height="7" rx="1.500"/><path d="M5 7V5a3 3 0 0 1 6 0v2"/>"#;

/// The shape of a state.
pub(crate) const fn of_state(state: KeyState) -> &'static str {
    match state {
        KeyState::InProgress => BUSY,
        KeyState::Lost => LOST,
        KeyState::Retryable => AGAIN,
        KeyState::Exhausted => BAD,
        KeyState::Held => HELD,
        KeyState::Completed => FILE,
    }
}

/// The shape of a headline. Only a success has a tick.
pub(crate) const fn of_headline(headline: Headline) -> &'static str {
    match headline {
        Headline::Running => BUSY,
        Headline::Succeeded => CHECK,
        Headline::Pending => DOTS,
        Headline::Declined => CROSS,
        Headline::NotDone => DASH,
        Headline::Unknown => LOST,
    }
}

/// The shape of how good something is.
pub(crate) const fn of_tone(tone: Tone) -> &'static str {
    match tone {
        Tone::Good | Tone::Calm => CHECK,
        Tone::Busy => BUSY,
        Tone::Warn => WARN,
        Tone::Bad => BAD,
    }
}
