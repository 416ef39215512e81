//! The changes to large selections, which the server makes in the background. The API lists them as
//! settlements without a file.

use latchkey_api::settlements::{Settlement, SettlementList, SettlementState};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::dom;
use crate::app::browser::fetch;
use crate::app::browser::poll::{Poll, on_change};
use crate::app::settlements::{SettlementCards, follow_progress};
use crate::app::widgets::confirm::{ConfirmDialog, Confirming};
use crate::app::widgets::page;

/// The changes of the last days.
#[derive(Clone, Copy)]
pub(super) struct BulkChanges {
    confirming: Confirming,
    poll: Poll,
    data: page::Data<SettlementList>,
    /// The ids of the changes that this page has started, or has seen unfinished. They stay at its
    /// top, so that their results appear where their progress was.
    current: Memo<Vec<String>>,
}

impl BulkChanges {
    /// Loads them until the page is left.
    pub(super) fn load(app: App) -> Self {
        let (poll, data) = page::load(
            app,
            move || app.acting.done.get(),
            |_| fetch::get::<SettlementList>("/settlements"),
        );
        follow_progress(app, poll, data);

        let current = Memo::new(move |before: Option<&Vec<String>>| {
            let started = app.acting.started.get();
            let is_current = |change: &Settlement| {
                change.state != SettlementState::Done
                    || started.as_ref() == Some(&change.id)
                    || before.is_some_and(|ids| ids.contains(&change.id))
            };
            ids(data, is_current)
        });

        Self { confirming: Confirming::new(app), poll, data, current }
    }
}

/// The ids of the changes that are `wanted`, the newest first.
fn ids(data: page::Data<SettlementList>, wanted: impl Fn(&Settlement) -> bool) -> Vec<String> {
    let all = data.get().map(|list| list.settlements).unwrap_or_default();
    let changes = all.into_iter().filter(|change| change.is_selection && wanted(change));
    changes.map(|change| change.id).collect()
}

/// The progress and the results of current changes.
#[component]
pub(super) fn CurrentChanges(changes: BulkChanges) -> impl IntoView {
    let BulkChanges { confirming, poll, data, current } = changes;

    // The dialog has closed, perhaps far down the list. The focus scrolls the new card into view.
    let started = confirming.app.acting.started;
    let shown_start = move || started.get().filter(|id| current.with(|ids| ids.contains(id)));
    let focus_new_card = move || {
        if untrack(shown_start).is_some() {
            request_animation_frame(|| dom::focus("bulk-changes"));
        }
    };
    on_change(shown_start, focus_new_card);

    view! {
        <section
            id="bulk-changes"
            class="settle"
            tabindex="-1"
            aria-labelledby="bulk-changes-title"
            hidden=move || current.with(Vec::is_empty)
        >
            <h2 id="bulk-changes-title" class="hidden">"Bulk changes"</h2>
            <SettlementCards confirming poll data ids=current />
        </section>
        <ConfirmDialog confirming poll />
    }
}

/// The results of the other changes, folded.
#[component]
pub(super) fn EarlierChanges(changes: BulkChanges) -> impl IntoView {
    let BulkChanges { confirming, poll, data, current } = changes;
    let earlier = Memo::new(move |_| {
        current.with(|current| ids(data, |change| !current.contains(&change.id)))
    });

    view! {
        <details id="earlier-changes" class="shell" hidden=move || earlier.with(Vec::is_empty)>
            <summary>"Earlier bulk changes"</summary>
            <div class="settle">
                <h2 class="hidden">"Earlier bulk changes"</h2>
                <SettlementCards confirming poll data ids=earlier />
            </div>
        </details>
    }
}
