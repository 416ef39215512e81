//! The top of the list of keys: its stuck keys in groups, so that an operator can release the keys
//! of one incident and no others.

use latchkey_api::keys::KeyQuery;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::list::KeyPage;
use latchkey_api::keys::stuck_groups::StuckGroup;
use leptos::prelude::*;

use super::{Page, all_matching};
use crate::app::browser::dom;
use crate::app::browser::location::href;
use crate::app::keys::groups::{GroupNotes, period_note, title};
use crate::app::widgets::live::live;
use crate::app::widgets::notices::FailureAlert;
use crate::logic::failure::Failure;
use crate::logic::filters;
use crate::logic::keys::groups::{keep_order, origin};
use crate::logic::route::Route;

/// Further groups are folded, so that they do not push the keys off the screen.
const UNFOLDED_MAX: usize = 5;

/// The groups in a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ListedGroups {
    /// The query that the response answers.
    list: KeyQuery,
    groups: Vec<StuckGroup>,
    /// What the groups leave out.
    missing: Option<String>,
}

impl ListedGroups {
    /// The groups of the next `page`, in the order of these.
    pub(super) fn updated(&self, page: &KeyPage, list: &KeyQuery) -> Self {
        let mut groups = page.stuck_groups.clone();
        keep_order(&mut groups, &self.groups);
        Self { list: list.clone(), groups, missing: page.missing_from_groups() }
    }

    /// The query for the keys of the group at `index`.
    fn query(&self, index: usize) -> Option<KeyQuery> {
        Some(self.groups.get(index)?.query(&self.list))
    }
}

/// The card with the groups. It is there while the list has stuck keys.
#[component]
pub(super) fn StuckGroups(page: Page) -> impl IntoView {
    let count = Memo::new(move |_| page.stuck_groups.with(|listed| listed.groups.len()));
    let has_groups = Memo::new(move |_| count.get() > 0);
    live(move || has_groups.get().then(|| view! { <GroupsCard page count /> }))
}

#[component]
fn GroupsCard(
    page: Page,
    /// How many groups the response has.
    count: Memo<usize>,
) -> impl IntoView {
    let is_unfolded = RwSignal::new(false);
    let shown = move || if is_unfolded.get() { count.get() } else { count.get().min(UNFOLDED_MAX) };
    let fold_text = move || {
        if is_unfolded.get() {
            "Show fewer groups".to_owned()
        } else {
            format!("Show all {} groups", count.get())
        }
    };
    let is_short = move || count.get() <= UNFOLDED_MAX;

    let missing = Memo::new(move |_| page.stuck_groups.with(|listed| listed.missing.clone()));
    let failure = RwSignal::new(None);

    view! {
        <section class="card" id="stuck-groups" aria-labelledby="stuck-groups-title">
            <div class="groups-top">
                <h2 id="stuck-groups-title">"Groups of stuck keys"</h2>
                <p class="faint">{period_note()}</p>
            </div>
            {live(move || failure.get().map(|failure| view! { <FailureAlert failure /> }))}
            <ul class="groups">
                <For
                    each=move || 0..shown()
                    key=|index| *index
                    children=move |index| view! { <GroupRow page index failure /> }
                />
            </ul>
            {live(move || missing.get().map(|text| view! { <p class="group-warning">{text}</p> }))}
            <div class="buttons start" hidden=is_short>
                <button
                    type="button"
                    class="small"
                    aria-expanded=move || is_unfolded.get().to_string()
                    on:click=move |_| is_unfolded.update(|is_unfolded| *is_unfolded = !*is_unfolded)
                >
                    {live(fold_text)}
                </button>
            </div>
        </section>
    }
}

/// One group. It grows during an incident, so its link and its button are not redrawn, and keep the
/// focus.
#[component]
fn GroupRow(
    page: Page,
    /// The group's place in the response.
    index: usize,
    /// Gets the reason if the group's keys cannot be loaded.
    failure: RwSignal<Option<Failure>>,
) -> impl IntoView {
    let app = page.app;
    let listed = page.stuck_groups;
    let text = move || listed.with(|listed| Some(title(app, listed.groups.get(index)?)));
    let address = move || {
        let query = listed.with(|listed| listed.query(index))?;
        Some(href(&Route::InFlight, &filters::write(&query)))
    };
    let notes = move || {
        listed.with(|listed| {
            let group = listed.groups.get(index)?.clone();
            let origin = origin(&group, &listed.groups);
            Some(view! { <GroupNotes app group origin /> })
        })
    };

    let link_id = format!("group-{index}");
    let on_click = move |_| {
        if let Some(query) = listed.with_untracked(|listed| listed.query(index)) {
            leptos::task::spawn_local(ask_to_release(page, query, failure));
        }
    };
    let button = app.may_change().then(|| {
        view! {
            <button type="button" aria-describedby=link_id.clone() on:click=on_click>
                "Release\u{2026}"
            </button>
        }
    });

    view! {
        <li>
            <div><a id=link_id href=address>{live(text)}</a>{live(notes)}</div>
            {button}
        </li>
    }
}

/// Loads the keys that match a group's `query`, and opens the dialog for them as they are now.
async fn ask_to_release(page: Page, query: KeyQuery, failure: RwSignal<Option<Failure>>) {
    let app = page.app;
    let response = all_matching(&query).await;

    // You may have left the page. And an open dialog must keep the keys that you are reading about.
    let is_page_open = failure.try_set(None).is_none();
    if !is_page_open || app.acting.open.get_untracked() {
        return;
    }

    match response {
        Ok(KeyPage { keys, .. }) if keys.is_empty() => {
            app.alert("These keys are no longer stuck.", "");
            // The group's button is about to become that of the next group.
            dom::focus_region();
            app.acting.done.update(|done| *done += 1);
        }
        Ok(KeyPage { keys, total, .. }) => {
            app.acting.ask_about_group(KeyAction::Release, keys, total);
        }
        Err(why) => {
            app.check_session(&why);
            failure.set(Some(why));
        }
    }
}
