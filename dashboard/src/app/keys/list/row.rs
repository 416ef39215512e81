//! Draws one row of the list of keys, with its checkbox and its link to the key's page.

use latchkey_api::Open;
use latchkey_api::keys::list::KeyQuery;
use latchkey_api::keys::{Cause, KeyState, KeySummary};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use web_sys::{HtmlInputElement, MouseEvent};

use super::Page;
use super::rows::Row;
use crate::app::browser::location::href;
use crate::app::widgets::parts;
use crate::app::widgets::parts::live;
use crate::logic::route::Route;
use crate::logic::{filters, words};

/// The id of a row's link. The link of the current row has the focus.
pub(super) fn link_id(identity: &str) -> String {
    format!("key-{identity}")
}

/// The row. Its checkbox and link are not redrawn, so they keep the focus.
pub(super) fn row(it: Page, row: Row) -> AnyView {
    let Row { identity, key } = row;
    let (key, here) = (key.read_only(), identity.clone());
    let is_current = Memo::new(move |_| it.current.with(|now| now.as_ref() == Some(&here)));
    let here = identity.clone();
    let is_selected = Memo::new(move |_| it.selection.with(|all| all.has(&here)));
    let state = key.clone();
    let state = Memo::new(move |_| state.with(|key| (key.state, key.stuck)));
    let (name, request) = key.with_untracked(|it| {
        let key = if it.label.is_empty() || it.key.is_empty() {
            String::new()
        } else {
            format!(" \u{b7} {}", it.key)
        };
        (in_reading_order(it.name()), in_reading_order(&format!("{}{key}", it.request)))
    });
    let toggle = toggled(it, identity.clone());
    let label = format!("Select {name}");
    let link = href(&Route::Key(identity.clone()), "");
    let id = link_id(&identity);
    view! {
        <tr data-identity=identity.clone() data-state=move || state.get().0.name()
            class:stuck=move || state.get().1 class:selected=move || is_selected.get()
            aria-current=move || is_current.get().then_some("true")>
            <td>
                <input type="checkbox" aria-label=label prop:checked=move || is_selected.get() on:click=toggle />
            </td>
            <td class="key-cell">
                <a class="key-link" id=id href=link title=name.clone()>{name.clone()}</a>
                <span class="faint">{request}</span>
            </td>
            {live(move || key.with(|key| cells(it, key)))}
        </tr>
    }
    .into_any()
}

/// Selects the row, or with the shift key all from the last one on.
fn toggled(it: Page, identity: String) -> impl Fn(MouseEvent) {
    move |event| {
        let shift = event.shift_key();
        let Some(key) = it.rows.key(&identity) else { return };
        it.rows.with_keys(|rows| {
            it.selection
                .update(|all| if shift { all.toggle_range(rows, &key) } else { all.toggle(&key) });
        });
        // If the selection is full, the box must not look checked.
        let selected = it.selection.with_untracked(|all| all.has(&identity));
        if let Some(target) = event.target().and_then(|it| it.dyn_into::<HtmlInputElement>().ok()) {
            target.set_checked(selected);
        }
    }
}

fn cells(it: Page, key: &KeySummary) -> AnyView {
    let app = it.app;
    let rule = KeyQuery { rule: Some(key.rule.clone()), ..KeyQuery::default() };
    let client = KeyQuery { client: Some(key.client.clone()), ..KeyQuery::default() };
    let link = |query: &KeyQuery, text: &str| {
        view! { <a href=href(&Route::InFlight, &filters::write(query))>{text.to_owned()}</a> }
    };
    // "Unknown" and its cause say that the key needs a decision.
    let is_only_held = key.state == KeyState::Held && !key.asking && key.proposed_by.is_none();
    let badge =
        if is_only_held { parts::headline_badge(key.headline) } else { parts::key_badge(key) };
    let proposed = key.proposed_by.as_ref().map(|author| {
        view! { <span class="proposed">{format!("Proposed by {author}")}</span> }
    });
    view! {
        <td class="state-cell">{badge}<span class="cause">{cause(key)}</span>{proposed}{expiry_warning(it, key)}</td>
        <td class="number" data-label="Age">{parts::age(app, key.created_at_us)}</td>
        <td class="number" data-label="Attempts">{format!("{} of {}", key.sent, key.attempts_max)}</td>
        <td data-label="Rule">{link(&rule, &key.rule)}</td>
        <td data-label="Client">{link(&client, words::client(&key.client))}</td>
        {parts::text_cell("Gateway", key.gateway.clone().into_any())}
    }
    .into_any()
}

fn expiry_warning(it: Page, key: &KeySummary) -> Option<AnyView> {
    let key = key.stuck.then(|| key.clone())?;
    let warning = Memo::new(move |_| key.expiry_warning(it.app.store_now()));
    Some(live(move || warning.get().map(|text| view! { <span class="expires">{text}</span> })))
}

/// Why the last attempt ended, in two words.
fn cause(key: &KeySummary) -> Option<String> {
    if key.closed {
        return Some("Did not run".to_owned());
    }
    match (key.cause?, key.last_status) {
        // The name of the state says the same.
        (Open::Known(Cause::GatewayLost), _) if key.state == KeyState::Lost => None,
        (Open::Known(Cause::ErrorStatus), Some(status)) => Some(format!("Status {status}")),
        (cause, _) => Some(cause.text(Cause::label).to_owned()),
    }
}
