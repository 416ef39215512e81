//! Draws one row of the list of keys, with its checkbox and its link to the key's page.

use latchkey_api::Open;
use latchkey_api::keys::{Cause, KeyQuery, KeyState, KeySummary};
use latchkey_api::text::in_reading_order;
use leptos::prelude::*;
use wasm_bindgen::JsCast as _;
use web_sys::{HtmlInputElement, MouseEvent};

use super::Page;
use super::rows::Row;
use crate::app::browser::location::href;
use crate::app::widgets::badges::{HeadlineBadge, KeyBadge};
use crate::app::widgets::live::live;
use crate::app::widgets::table::TextCell;
use crate::app::widgets::times::Age;
use crate::logic::route::Route;
use crate::logic::{filters, words};

/// The id of a row's link. The link of the current row has the focus.
pub(super) fn link_id(identity: &str) -> String {
    format!("key-{identity}")
}

/// The row. Its checkbox and link are not redrawn, so they keep the focus.
#[component]
pub(super) fn KeyRow(page: Page, row: Row) -> impl IntoView {
    let Row { identity, key } = row;
    let key = key.read_only();

    let is_current = Memo::new({
        let identity = identity.clone();
        move |_| page.current.with(|current| current.as_ref() == Some(&identity))
    });
    let is_selected = Memo::new({
        let identity = identity.clone();
        move |_| page.selection.with(|selection| selection.has(&identity))
    });
    let state = Memo::new({
        let key = key.clone();
        move |_| key.with(|key| key.state)
    });
    let is_stuck = Memo::new({
        let key = key.clone();
        move |_| key.with(|key| key.stuck)
    });

    let name = key.with_untracked(|key| in_reading_order(key.name()));
    let request = key.with_untracked(request_line);
    let toggle = toggle_handler(page, identity.clone());
    let label = format!("Select {name}");
    let link = href(&Route::Key(identity.clone()), "");
    let id = link_id(&identity);

    view! {
        <tr
            data-identity=identity
            data-state=move || state.get().name()
            class:stuck=move || is_stuck.get()
            class:selected=move || is_selected.get()
            aria-current=move || is_current.get().then_some("true")
        >
            <td>
                <input
                    type="checkbox"
                    aria-label=label
                    prop:checked=move || is_selected.get()
                    on:click=toggle
                />
            </td>
            <td class="key-cell">
                <a class="key-link" id=id href=link title=name.clone()>{name.clone()}</a>
                <span class="faint">{request}</span>
            </td>
            {live(move || key.with(|key| cells(page, key)))}
        </tr>
    }
}

/// The request, and the client's key if the row is named by a label.
fn request_line(key: &KeySummary) -> String {
    if key.label.is_empty() || key.key.is_empty() {
        return in_reading_order(&key.request);
    }
    in_reading_order(&format!("{} \u{b7} {}", key.request, key.key))
}

/// Handles a click on the row's checkbox. With Shift, it toggles all rows from the last toggled one
/// to this one.
fn toggle_handler(page: Page, identity: String) -> impl Fn(MouseEvent) {
    move |event| {
        let shift = event.shift_key();
        let Some(key) = page.rows.key(&identity) else { return };
        page.rows.with_keys(|rows| {
            page.selection
                .update(|all| if shift { all.toggle_range(rows, &key) } else { all.toggle(&key) });
        });

        // The browser has flipped the checkbox. Make it show what the selection really has.
        let selected = page.selection.with_untracked(|all| all.has(&identity));
        if let Some(target) =
            event.target().and_then(|target| target.dyn_into::<HtmlInputElement>().ok())
        {
            target.set_checked(selected);
        }
    }
}

/// The cells after the key's name, which are redrawn when the key changes.
fn cells(page: Page, key: &KeySummary) -> AnyView {
    let app = page.app;
    let rule = KeyQuery { rule: Some(key.rule.clone()), ..KeyQuery::default() };
    let client = KeyQuery { client: Some(key.client.clone()), ..KeyQuery::default() };
    let link = |query: &KeyQuery, text: &str| {
        view! { <a href=href(&Route::InFlight, &filters::write(query))>{text.to_owned()}</a> }
    };

    // A held key waits for an operator. Its headline "Unknown" and its cause already say so. The
    // badge's second line is only needed if the service is being asked, or a change awaits
    // approval.
    let is_only_held = key.state == KeyState::Held && !key.asking && key.proposed_by.is_none();
    let badge = if is_only_held {
        view! { <HeadlineBadge headline=key.headline /> }.into_any()
    } else {
        view! { <KeyBadge key /> }.into_any()
    };
    let proposed = key.proposed_by.as_ref().map(|author| {
        view! { <span class="proposed">{format!("Proposed by {author}")}</span> }
    });

    view! {
        <td class="state-cell">
            {badge}
            <span class="cause">{cause(key)}</span>
            {proposed}
            {expiry_warning(page, key)}
        </td>
        <td class="number" data-label="Age"><Age app at=key.created_at_us /></td>
        <td class="number" data-label="Attempts">
            {format!("{} of {}", key.sent, key.attempts_max)}
        </td>
        <td data-label="Rule">{link(&rule, &key.rule)}</td>
        <td data-label="Client">{link(&client, words::client(&key.client))}</td>
        <TextCell label="Gateway" text=key.gateway.clone() />
    }
    .into_any()
}

fn expiry_warning(page: Page, key: &KeySummary) -> Option<AnyView> {
    if !key.stuck {
        return None;
    }

    let key = key.clone();
    let warning = Memo::new(move |_| key.expiry_warning(page.app.store_now()));
    Some(live(move || warning.get().map(|text| view! { <span class="expires">{text}</span> })))
}

/// Why the last attempt ended, in two words.
fn cause(key: &KeySummary) -> Option<String> {
    // `closed`: the service has confirmed that no attempt took effect.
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
