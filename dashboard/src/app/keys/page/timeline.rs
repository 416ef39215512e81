//! The events of a key.

use latchkey_api::keys::{ASKING_LABEL, Happening, KeyDetail, KeySummary, What};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::icons;
use crate::app::widgets::icons::Icon;
use crate::app::widgets::times::{Ago, with_local_times};
use crate::logic::time::count;
use crate::logic::words;
use crate::logic::words::Tone;

/// The events, oldest first.
pub(super) fn timeline(page: Page, detail: &KeyDetail) -> AnyView {
    // The last rejected request is no event, so put its row among the events by its time.
    let events = &detail.timeline;
    let index = events.partition_point(|event| Some(event.at_us) <= detail.last_rejected_at_us);
    let (before, after) = events.split_at(index);
    let rows = |events: &[Happening]| {
        events.iter().map(|event| row(page, event, &detail.summary)).collect_view()
    };

    view! {
        <ol class="timeline" class:unfolded=move || page.shows_codes.get()>
            {rows(before)}
            {rejected_row(page, detail)}
            {rows(after)}
        </ol>
    }
    .into_any()
}

/// The row for the last request that was rejected, with the numbers of all such requests.
fn rejected_row(page: Page, detail: &KeyDetail) -> Option<AnyView> {
    let at = detail.last_rejected_at_us?;

    // An order has its number of stopped requests below its headline.
    let text = (!detail.summary.is_order).then(|| {
        format!(
            "Retries: {}. Different requests with this key: {}. None of them ran.",
            count(detail.rejected_retries),
            count(detail.mismatches)
        )
    });

    let row = view! {
        <li class="calm" data-what="rejected">
            <Icon paths=icons::CONFLICT />
            <div>
                <p><strong>"Last rejected request"</strong>" "<Ago app=page.app at /></p>
                <p>{text}</p>
            </div>
        </li>
    };
    Some(row.into_any())
}

/// Shows or hides the codes. Updates of the timeline do not redraw this button, so it keeps the
/// focus.
#[component]
pub(super) fn CodesButton(page: Page) -> impl IntoView {
    let shows_codes = page.shows_codes;
    view! {
        <div class="buttons start">
            <button
                type="button"
                class="small quiet"
                id="timeline-codes"
                aria-expanded=move || shows_codes.get().to_string()
                on:click=move |_| shows_codes.update(|shows| *shows = !*shows)
            >
                "Show codes"
            </button>
        </div>
    }
}

/// One event. Its last line has the technical codes, which show only after "Show codes": the raw
/// detail, the attempt's id, and the fence (the number that orders a key's attempts).
fn row(page: Page, happening: &Happening, key: &KeySummary) -> AnyView {
    let Happening { at_us: at, what, execution, fence, actor, detail, sentence } = happening;
    // A held key usually waits for an operator. While `asking`, it waits for the service.
    let (name, tone) = if key.asking && *what == What::Held {
        (ASKING_LABEL, Tone::Busy)
    } else {
        words::happened(*what)
    };
    // A stored result may be a decline, so it gets no tick.
    let shape = if *what == What::Completed { icons::FILE } else { icons::of_tone(tone) };
    let title = match actor {
        Some(actor) => actor.clone(),
        None => name.to_owned(),
    };

    let execution = execution.as_ref().map(|id| {
        let short = id.get(..8).unwrap_or(id).to_owned();
        view! { <span title=id.clone()>"attempt "<code>{short}</code></span> }
    });
    let fence = fence.map(|fence| view! { <span>"fence "{fence}</span> });
    let codes = sentence.is_some().then(|| view! { <code>{detail.clone()}</code> });

    view! {
        <li class=tone.class() data-what=what.name()>
            <Icon paths=shape />
            <div>
                <p><strong>{title}</strong>" "<Ago app=page.app at=*at /></p>
                <p>{with_local_times(happening.text())}</p>
                <p class="faint codes">{codes}" "{execution}" "{fence}</p>
            </div>
        </li>
    }
    .into_any()
}
