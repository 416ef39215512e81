//! Badges: a word with an icon and a colour.

use latchkey_api::Open;
use latchkey_api::keys::{Headline, KeyState, KeySummary};
use leptos::prelude::*;

use super::icons;
use super::icons::Icon;
use crate::logic::keys::headline;
use crate::logic::words;
use crate::logic::words::Tone;

/// A word with an icon and a colour.
#[component]
pub(crate) fn Badge(
    text: &'static str,
    /// Chooses the colour.
    tone: Tone,
    /// One of [`icons`]. The default is the icon of `tone`.
    #[prop(optional)]
    icon: Option<&'static str>,
) -> impl IntoView {
    let paths = icon.unwrap_or(icons::of_tone(tone));
    view! { <span class=format!("badge {}", tone.class())><Icon paths /><span>{text}</span></span> }
}

/// A state that keys have in common.
#[component]
pub(crate) fn StateBadge(state: KeyState) -> impl IntoView {
    view! { <Badge text=state.label() tone=words::state_tone(state) icon=icons::of_state(state) /> }
}

/// The headline of a key, an order or a try.
#[component]
pub(crate) fn HeadlineBadge(
    /// As the server has sent it.
    headline: Open<Headline>,
) -> impl IntoView {
    let known = headline::known(headline);
    view! { <Badge text=known.label() tone=headline::tone(known) icon=icons::of_headline(known) /> }
}

/// A key's headline, and what the key waits for.
#[component]
pub(crate) fn KeyBadge<'a>(key: &'a KeySummary) -> AnyView {
    let second_line =
        headline::second_line(key).map(|text| view! { <span class="second-line">{text}</span> });
    view! { <HeadlineBadge headline=key.headline />{second_line} }.into_any()
}
