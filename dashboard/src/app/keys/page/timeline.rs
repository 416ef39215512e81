//! The events of a key.

use latchkey_api::keys::{ASKING_LABEL, Happening, KeyDetail, KeySummary, What};
use leptos::prelude::*;

use super::Page;
use crate::app::widgets::icons::icon;
use crate::app::widgets::{icons, parts};
use crate::logic::time::count;
use crate::logic::words::{self, Tone};

/// The events, oldest first.
pub(super) fn timeline(it: Page, detail: &KeyDetail) -> AnyView {
    let earlier =
        detail.timeline.partition_point(|it| Some(it.at_us) <= detail.last_rejected_at_us);
    let rows = |part: &[Happening]| {
        part.iter().map(|happening| row(it, happening, &detail.summary)).collect_view()
    };
    let (before, after) = detail.timeline.split_at(earlier);
    let rejected = detail.last_rejected_at_us.map(|at_us| {
        let text = format!("Retries: {}. Different requests with this key: {}. None of them ran.", count(detail.rejected_retries), count(detail.mismatches));
        // An order has its number of stopped requests below its headline.
        let text = Some(text).filter(|_| !detail.summary.is_order);
        view! {
            <li class="calm" data-what="rejected">
                {icon(icons::CONFLICT)}
                <div><p><strong>"Last rejected request"</strong>" "{parts::ago(it.app, at_us)}</p><p>{text}</p></div>
            </li>
        }
    });
    view! {
        <ol class="timeline" class:unfolded=move || it.shows_codes.get()>{rows(before)}{rejected}{rows(after)}</ol>
    }
    .into_any()
}

/// Shows or hides the codes. Updates of the timeline do not redraw this button, so it keeps the focus.
pub(super) fn unfold_button(page: Page) -> AnyView {
    let shows_codes = page.shows_codes;
    view! {
        <div class="buttons start">
            <button type="button" class="small quiet" id="timeline-codes"
                aria-expanded=move || shows_codes.get().to_string()
                on:click=move |_| shows_codes.update(|shows| *shows = !*shows)>"Show codes"</button>
        </div>
    }
    .into_any()
}

fn row(it: Page, happening: &Happening, key: &KeySummary) -> AnyView {
    let Happening { at_us, what, execution, fence, actor, detail, sentence } = happening;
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
            {icon(shape)}
            <div>
                <p><strong>{title}</strong>" "{parts::ago(it.app, *at_us)}</p>
                <p>{parts::with_local_times(happening.text())}</p>
                <p class="faint codes">{codes}" "{execution}" "{fence}</p>
            </div>
        </li>
    }
    .into_any()
}
