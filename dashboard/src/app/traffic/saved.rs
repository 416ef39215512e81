//! The card that says how many retries Latchkey has kept from running again, with a bar for each hour.

use leptos::prelude::*;

use super::Data;
use crate::app::widgets::{page, parts};
use crate::logic::series::trend;

pub(super) fn card(data: page::Data<Data>) -> AnyView {
    let savings = Memo::new(move |_| {
        data.with(|it| it.as_ref().map(|it| it.savings.clone())).unwrap_or_default()
    });
    parts::live(move || {
        savings.with(|it| {
            it.sentences().map(|(saved, more)| sentence("saved", saved, more, &it.hours))
        })
    })
}

/// A sentence, another below it, and a bar for each of the last 24 hours.
pub(super) fn sentence(id: &'static str, first: String, second: String, hours: &[u64]) -> AnyView {
    view! {
        <div class="saved" id=(!id.is_empty()).then_some(id)>
            <div><p class="notice-title">{first}</p><p class="faint">{second}</p></div>
            <svg viewBox="0 0 96 24" aria-hidden="true" inner_html=trend(hours)></svg>
        </div>
    }
    .into_any()
}
