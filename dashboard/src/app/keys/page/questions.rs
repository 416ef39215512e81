//! The card on a key's page with the upstream service's answers to Latchkey's question "Did this
//! request take effect?".

use latchkey_api::keys::KeyDetail;
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::icons;
use crate::app::widgets::icons::Icon;
use crate::app::widgets::times::Ago;
use crate::logic::keys::questions::tone;

/// The answers, oldest first. Nothing if no server has asked.
pub(super) fn answers(page: Page, detail: &KeyDetail) -> AnyView {
    let mut rows = Vec::new();
    for question in detail.questions.iter().flat_map(|questions| &questions.answers) {
        let tone = tone(question);
        let row = view! {
            <li class=tone.class()>
                <Icon paths=icons::of_tone(tone) />
                <div>
                    <p>
                        <strong>{question.title()}</strong>" "
                        <Ago app=page.app at=question.at_us />
                    </p>
                    <p>{question.detail.clone()}</p>
                    <p class="faint">
                        {format!("Attempt {}. {}", question.attempt, question.result)}
                    </p>
                </div>
            </li>
        };
        rows.push(row.into_any());
    }

    if rows.is_empty() {
        return ().into_any();
    }
    view! {
        <section class="card" id="questions">
            <h2>"Questions to the service"</h2>
            <ol class="timeline">{rows}</ol>
        </section>
    }
    .into_any()
}
