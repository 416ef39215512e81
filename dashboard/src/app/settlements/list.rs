//! Lists the server's settlements with their progress. A settlement is a background job that changes many stuck keys,
//! from a payment provider's export or from an operator's selection.

use latchkey_api::PREFIX;
use latchkey_api::settlements::{Settlement, SettlementList, SettlementState};
use leptos::prelude::*;

use crate::app::browser::poll::{Poll, on_change};
use crate::app::browser::{dom, fetch};
use crate::app::widgets::confirm::{Confirming, Question, RequestBody};
use crate::app::widgets::page::Data;
use crate::app::widgets::parts::live;
use crate::app::widgets::{icons, parts};
use crate::logic::actions::barred;
use crate::logic::failure::Failure;
use crate::logic::live_updates::Pause;
use crate::logic::settlements::{derived_file_name, tone};

pub(super) fn list(confirming: Confirming, poll: Poll, data: Data<SettlementList>) -> AnyView {
    let app = confirming.app;
    let all = move || data.get().map(|it| it.settlements).unwrap_or_default();
    // No event reports progress.
    let follow = move || {
        let is_paused = poll.connection.with_untracked(|it| it.is_paused(Pause::Wanted));
        let runs = untrack(all).iter().any(|it| it.state == SettlementState::Running);
        if runs && !is_paused && !dom::is_hidden() {
            poll.ask_now();
        }
    };
    on_change(move || app.second.get(), follow);
    // Cards are drawn once, so that their buttons keep the focus.
    let ids = Memo::new(move |_| all().into_iter().map(|it| it.id).collect::<Vec<_>>());
    let cards = move || {
        let card = |id: String| {
            let first = untrack(all).into_iter().find(|it| it.id == id)?;
            let gone = first.clone();
            let now = Memo::new(move |_| {
                all().into_iter().find(|it| it.id == id).unwrap_or_else(|| gone.clone())
            });
            Some(card(confirming, poll, first, now))
        };
        let cards: Vec<_> = ids.get().into_iter().filter_map(card).collect();
        let none =
            cards.is_empty().then(|| view! { <p class="faint">"None in the last 7 days."</p> });
        view! { {cards}{none} }
    };
    view! { <div class="settle"><h2 id="settlements" tabindex="-1">"Settlements and selections"</h2>{live(cards)}</div> }.into_any()
}

fn card(confirming: Confirming, poll: Poll, first: Settlement, now: Memo<Settlement>) -> AnyView {
    let app = confirming.app;
    let Settlement { id, name, is_selection, reason, started_at_us, changes, .. } = first;
    let (state, wrong) = (Memo::new(move |_| now.get().state), RwSignal::new(None::<Failure>));
    on_change(move || state.get(), move || app.say(now.get_untracked().summary));
    let runs = move || state.get() == SettlementState::Running;
    let result = format!("{}{PREFIX}/settlements/{id}/result", dom::base());
    let delete = Question {
        action: "Delete",
        title: if is_selection {
            "Delete this selection".to_owned()
        } else {
            format!("Delete the settlement of {name}")
        },
        consequence: "This deletes the stored lines and their results, so download the result first if you need \
                      it. The keys stay as they are, and the audit log keeps its entries.",
        path: format!("/settlements/{id}/delete"),
        body: RequestBody::Empty,
    };
    let switch = move |_| {
        let path = format!("/settlements/{id}/{}", if untrack(runs) { "stop" } else { "continue" });
        leptos::task::spawn_local(async move {
            wrong.set(fetch::post::<Settlement>(&path, &()).await.err());
            poll.ask_now();
        });
    };
    let badge = move || {
        now.with(|it| {
            parts::badge(it.state.text(SettlementState::label), tone(it), icons::of_tone(tone(it)))
        })
    };
    let me = app.me();
    let may_change = me.as_ref().is_some_and(|me| barred(me).is_none());
    let may_read = me.is_some_and(|me| me.role == latchkey_api::access::Role::Operator);
    let saved = derived_file_name(&name, "result");
    view! {
        <div class="card settlement">
            <div class="preview-key"><h3>{name}</h3>{live(badge)}</div>
            <p class="faint">{live(move || now.get().actor)}", "{parts::ago(app, started_at_us)}": "{reason}</p>
            <progress aria-label="Keys with a result" max=changes.to_string() value=move || now.get().done.to_string()></progress>
            <p class="settled">{live(move || now.get().summary)}</p>
            {live(move || wrong.get().map(|it| parts::failed(&it)))}
            <div class="buttons start">
                <button type="button" on:click=switch hidden=move || !may_change || state.get() == SettlementState::Done>
                    {live(move || if runs() { "Stop" } else { "Continue" })}
                </button>
                <a class="button" href=result download=saved hidden=!may_read>"Download result"</a>
                <span hidden=runs>{confirming.button("quiet", delete)}</span>
            </div>
        </div>
    }
    .into_any()
}
