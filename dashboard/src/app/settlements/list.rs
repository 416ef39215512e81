//! Lists the server's settlements with their progress. A settlement is a background job that
//! changes many stuck keys, from a payment provider's export or from an operator's selection.

use latchkey_api::PREFIX;
use latchkey_api::settlements::{Settlement, SettlementList, SettlementState};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::{Poll, on_change};
use crate::app::browser::send_once::send_once;
use crate::app::browser::{dom, fetch};
use crate::app::widgets::badges::Badge;
use crate::app::widgets::confirm::{ConfirmButton, Confirming, Question, RequestBody};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::FailureAlert;
use crate::app::widgets::page::Data;
use crate::app::widgets::times::Ago;
use crate::logic::failure::Failure;
use crate::logic::live_updates::Pause;
use crate::logic::settlements::{derived_file_name, tone};

/// The settlements from files. The list of keys has those from selections.
#[component]
pub(super) fn Settlements(
    confirming: Confirming,
    poll: Poll,
    data: Data<SettlementList>,
    /// The id of the settlement that you have just started. Its card gets the focus.
    started: RwSignal<Option<String>>,
) -> impl IntoView {
    follow_progress(confirming.app, poll, data);

    let ids = Memo::new(move |_| {
        let from_files = all(data).into_iter().filter(|settlement| !settlement.is_selection);
        from_files.map(|settlement| settlement.id).collect::<Vec<_>>()
    });

    // The card is below the form, where it can be outside the window. The focus scrolls to it.
    Effect::new(move |_| {
        if let Some(id) = started.get()
            && ids.with(|ids| ids.contains(&id))
        {
            started.set(None);
            request_animation_frame(move || dom::focus(&card_id(&id)));
        }
    });

    view! {
        <div class="settle">
            <h2>"Settlements"</h2>
            <SettlementCards confirming poll data ids />
            <p class="faint" hidden=move || !ids.with(Vec::is_empty)>"None in the last 7 days."</p>
        </div>
    }
}

/// A card for each settlement with one of these `ids`.
#[component]
pub(crate) fn SettlementCards(
    confirming: Confirming,
    poll: Poll,
    data: Data<SettlementList>,
    ids: Memo<Vec<String>>,
) -> impl IntoView {
    // Cards are drawn once, so that their buttons keep the focus.
    let card = move |id: String| {
        let initial = untrack(|| find(data, &id))?;
        let fallback = initial.clone();
        let current = Memo::new(move |_| find(data, &id).unwrap_or_else(|| fallback.clone()));
        Some(view! { <SettlementCard confirming poll initial current /> })
    };

    live(move || ids.get().into_iter().filter_map(card).collect_view())
}

/// Reloads the settlements every second while one is running.
pub(crate) fn follow_progress(app: App, poll: Poll, data: Data<SettlementList>) {
    on_change(move || app.second.get(), move || refresh_if_running(poll, data));
}

/// Polls for the progress of a running settlement, which the server's event stream does not report.
fn refresh_if_running(poll: Poll, data: Data<SettlementList>) {
    let is_paused = poll.connection.with_untracked(|state| state.is_paused(Pause::Wanted));
    let settlements = untrack(|| all(data));
    let is_running = settlements.iter().any(|each| each.state == SettlementState::Running);
    if is_running && !is_paused && !dom::is_hidden() {
        poll.refresh();
    }
}

fn card_id(settlement_id: &str) -> String {
    format!("settlement-{settlement_id}")
}

fn all(data: Data<SettlementList>) -> Vec<Settlement> {
    data.get().map(|list| list.settlements).unwrap_or_default()
}

fn find(data: Data<SettlementList>, id: &str) -> Option<Settlement> {
    all(data).into_iter().find(|settlement| settlement.id == id)
}

/// One settlement's progress, with buttons to stop, continue or delete it, and to get its result.
#[component]
fn SettlementCard(
    confirming: Confirming,
    poll: Poll,
    /// The settlement when the card is drawn. It has the parts that never change.
    initial: Settlement,
    /// The settlement as last loaded.
    current: Memo<Settlement>,
) -> impl IntoView {
    let app = confirming.app;
    let delete = delete_question(&initial);
    let Settlement { id, name, reason, started_at_us: started_at, changes, .. } = initial;
    let state = Memo::new(move |_| current.get().state);
    let last_failure = RwSignal::new(None::<Failure>);
    on_change(move || state.get(), move || app.announce(current.get_untracked().summary));
    let runs = move || state.get() == SettlementState::Running;

    let result = format!("{}{PREFIX}/settlements/{id}/result", dom::base());

    let element_id = card_id(&id);

    let busy = RwSignal::new(false);
    let stop_or_continue = move |_| {
        let path = format!("/settlements/{id}/{}", if untrack(runs) { "stop" } else { "continue" });
        send_once(busy, async move {
            last_failure.set(fetch::post::<Settlement>(&path, &()).await.err());
            poll.refresh();
        });
    };
    let badge = move || {
        let settlement = current.get();
        view! {
            <Badge text=settlement.state.text(SettlementState::label) tone=tone(&settlement) />
        }
    };

    let may_change = app.may_change();
    let may_read = app.me().is_some_and(|me| me.role == latchkey_api::access::Role::Operator);
    let saved = derived_file_name(&name, "result");

    view! {
        <div class="card settlement" id=element_id tabindex="-1">
            <div class="preview-key"><h3>{name}</h3>{live(badge)}</div>
            <p class="faint">
                {live(move || current.get().actor)}", "<Ago app at=started_at />": "{reason}
            </p>
            <progress
                aria-label="Keys with a result"
                max=changes.to_string()
                value=move || current.get().done.to_string()
            >
            </progress>
            <p class="settled">{live(move || current.get().summary)}</p>
            {live(move || last_failure.get().map(|failure| view! { <FailureAlert failure /> }))}
            <div class="buttons start">
                <button
                    type="button"
                    on:click=stop_or_continue
                    hidden=move || !may_change || state.get() == SettlementState::Done
                >
                    {live(move || if runs() { "Stop" } else { "Continue" })}
                </button>
                <a class="button" href=result download=saved hidden=!may_read>"Download result"</a>
                <span hidden=runs><ConfirmButton confirming class="quiet" question=delete /></span>
            </div>
        </div>
    }
}

fn delete_question(Settlement { id, name, is_selection, .. }: &Settlement) -> Question {
    let title = if *is_selection {
        "Delete this selection".to_owned()
    } else {
        format!("Delete the settlement of {name}")
    };

    Question {
        action: "Delete",
        title,
        consequence: "This deletes the stored lines and their results, so download the result \
                      first if you need it. The keys stay as they are, and the audit log keeps \
                      its entries.",
        path: format!("/settlements/{id}/delete"),
        body: RequestBody::Empty,
    }
}
