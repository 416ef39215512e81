//! The keys without a final result: the groups of the stuck ones, and then all in a table.
//!
//! Filters, order and page are in the URL. While keys are selected or a dialog is open, the list
//! does not change: you act on what you saw.

mod bar;
mod bulk_changes;
mod expiry;
mod export;
mod filter;
mod groups;
mod keyboard;
mod row;
mod rows;
mod table;

use latchkey_api::keys::KeyQuery;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::list::{Groups, KeyPage, PAGE_MAX};
use leptos::prelude::*;

use crate::app::browser::poll::{Poll, on_change, poll};
use crate::app::browser::{dom, fetch};
use crate::app::keys::actions::ResultCard;
use crate::app::widgets::copy::ShellCommands;
use crate::app::widgets::live::live;
use crate::app::widgets::status::PageHeader;
use crate::app::{App, StuckKeys};
use crate::logic::actions::{barred_from, hindrance};
use crate::logic::keys::commands;
use crate::logic::keys::selection::Selection;
use crate::logic::live_updates::Pause;
use crate::logic::{filters, words};
use bar::SelectionBar;
use bulk_changes::{BulkChanges, CurrentChanges, EarlierChanges};
use expiry::ExpiringKeys;
use filter::KeyFilters;
use groups::{ListedGroups, StuckGroups};
use rows::Rows;
use table::KeyList;

/// The polling interval without server events, in ms.
const EVERY_MS: u64 = 2_000;

/// The page, and what is on it.
#[derive(Clone, Copy)]
struct Page {
    app: App,
    /// The query.
    query: Memo<KeyQuery>,
    /// The list, or `None` before the first response.
    listed: RwSignal<Option<Listed>>,
    /// The choices of the filters.
    groups: RwSignal<Groups>,
    stuck_groups: RwSignal<ListedGroups>,
    rows: Rows,
    selection: RwSignal<Selection>,
    /// The current row, for keyboard shortcuts.
    current: RwSignal<Option<String>>,
}

/// What a response says besides its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Listed {
    query: KeyQuery,
    /// How many keys match, and how many of them are on this page.
    total: usize,
    on_page: usize,
    /// Whether there are more open keys than the server looks at.
    more: bool,
    /// Which keys the filter for the path has left out, in a sentence.
    left_out: Option<String>,
}

/// The page "Open keys".
#[component]
pub(crate) fn KeyListPage(app: App) -> impl IntoView {
    let query = Memo::new(move |_| app.location.with(|location| filters::read(&location.query)));
    let page = Page {
        app,
        query,
        listed: RwSignal::new(None),
        groups: RwSignal::new(Groups::default()),
        stuck_groups: RwSignal::default(),
        rows: Rows::new(),
        selection: RwSignal::new(Selection::default()),
        current: RwSignal::new(None),
    };

    let poll =
        poll(app, EVERY_MS, move || load(query.get_untracked()), move |list| page.show(list));
    poll.pause_while(Pause::Selection, move || !page.selection.with(Selection::is_empty));
    page.follow(poll);
    keyboard::listen(page);

    app.acting.forget_results();
    let changes = BulkChanges::load(app);

    let cli = move || query.with(|query| commands::cli_list(&dom::root(), query));
    let curl = move || query.with(|query| commands::curl_list(&dom::root(), query));

    let left_out = Memo::new(move |_| page.listed.with(|listed| listed.as_ref()?.left_out.clone()));
    let left_out = move || {
        left_out.get().map(|text| view! { <p id="left-out" class="group-warning">{text}</p> })
    };

    view! {
        <PageHeader app poll title="Open keys" />
        <ResultCard app />
        <CurrentChanges changes />
        <ExpiringKeys page />
        <StuckGroups page />
        <KeyFilters page />
        {live(left_out)}
        <SelectionBar page />
        <KeyList page poll />
        <EarlierChanges changes />
        <ShellCommands app cli curl />
    }
}

async fn load(query: KeyQuery) -> fetch::ApiResult<(KeyQuery, KeyPage)> {
    let page = fetch::get(&format!("/keys{}", filters::write(&query))).await?;
    Ok((query, page))
}

/// The keys that match `query` on all pages, up to [`PAGE_MAX`].
async fn all_matching(query: &KeyQuery) -> fetch::ApiResult<KeyPage> {
    let all = KeyQuery { limit: Some(PAGE_MAX), page: None, ..query.clone() };
    fetch::get(&format!("/keys{}", filters::write(&all))).await
}

// === impl Page ===

impl Page {
    /// Shows the server's response to `query`.
    fn show(self, (query, page): (KeyQuery, KeyPage)) {
        // Ignore the response to an older query: the next one is on its way.
        if self.query.with_untracked(|now| *now != query) {
            return;
        }

        self.app.sync_clock(page.now_us);
        self.count_stuck_keys(&query, &page);
        let stuck_groups = self.stuck_groups.with_untracked(|shown| shown.updated(&page, &query));
        if self.stuck_groups.with_untracked(|before| *before != stuck_groups) {
            self.stuck_groups.set(stuck_groups);
        }

        let KeyPage { keys, total, groups, more, left_out_by_path, .. } = page;
        let on_page = self.rows.show(keys);

        let is_new_query = self
            .listed
            .with_untracked(|listed| listed.as_ref().is_none_or(|listed| listed.query != query));
        if is_new_query {
            self.app.announce(format!("{} listed", words::keys(total)));
        }
        self.show_groups(groups, is_new_query);

        let listed =
            Some(Listed { query, total, on_page, more, left_out: left_out_by_path.sentence() });
        if self.listed.with_untracked(|before| *before != listed) {
            self.listed.set(listed);
        }
    }

    /// Gives the menu and the tab's title their number of stuck keys, if the list has all of them.
    /// The server's event with that number comes seconds later.
    fn count_stuck_keys(self, query: &KeyQuery, page: &KeyPage) {
        let unless_stuck_only =
            KeyQuery { stuck: query.stuck.filter(|stuck| !stuck), ..query.clone() };
        if filters::narrows(&unless_stuck_only) || page.missing_from_groups().is_some() {
            return;
        }

        let count = page.stuck_groups.iter().map(|group| group.keys as u64).sum();
        self.app.stuck.set(Some(StuckKeys { count, more: false }));
    }

    /// Updates the options of the filters' dropdowns. Redrawing would close an open dropdown, so
    /// while one has the focus, only the response to a new query updates them.
    fn show_groups(self, groups: Groups, is_new_query: bool) {
        let focused = dom::focused().filter(|element| element.tag_name() == "SELECT");
        if (focused.is_some() && !is_new_query)
            || self.groups.with_untracked(|shown| *shown == groups)
        {
            return;
        }

        self.groups.set(groups);
        if let Some(id) = focused.map(|element| element.id()) {
            request_animation_frame(move || dom::focus(&id));
        }
    }

    /// Loads the page again when the address changes, or keys were changed.
    fn follow(self, poll: Poll) {
        // Changing a filter clears the selection, so that you do not act on keys that it hides.
        // Sorting and paging keep the selection.
        let filters = Memo::new(move |_| KeyQuery {
            sort: None,
            reverse: None,
            page: None,
            limit: None,
            ..self.query.get()
        });
        on_change(move || filters.get(), move || self.selection.set(Selection::default()));

        let on_new_query = move || {
            self.current.set(None);
            poll.refresh();
        };
        on_change(move || self.query.get(), on_new_query);

        let on_keys_changed = move || {
            self.selection.set(Selection::default());
            poll.refresh();
        };
        on_change(move || self.app.acting.done.get(), on_keys_changed);
    }

    /// Changes the query, and goes to the first page.
    fn change_query(self, change: impl FnOnce(&mut KeyQuery)) {
        let mut query = self.query.get_untracked();
        query.page = None;
        change(&mut query);
        self.app.set_query(&filters::write(&query));
    }

    /// Selects all keys that match, on all pages.
    fn select_all(self) {
        let query = self.query.get_untracked();
        let selection = self.selection.get_untracked();

        leptos::task::spawn_local(async move {
            let response = all_matching(&query).await;
            // You may have left the page, or selected something else.
            let is_wanted = self.query.try_get_untracked().as_ref() == Some(&query)
                && self.selection.with_untracked(|now| *now == selection);
            match response {
                Ok(page) if is_wanted => {
                    self.selection.update(|selection| selection.add(&page.keys))
                }
                Ok(_) => {}
                Err(failure) => {
                    self.app.check_session(&failure);
                    self.app.alert("Could not select all keys", failure.title());
                }
            }
        });
    }

    /// Opens the dialog for the selected keys, or else for the current row. If `action` is not
    /// possible, an alert says why.
    fn act(self, action: KeyAction) {
        let Some(me) = self.app.me() else { return };
        let mut keys = self.selection.with_untracked(Selection::keys);
        if keys.is_empty() {
            let current = self.current.get_untracked();
            keys.extend(current.and_then(|current| self.rows.key(&current)));
        }

        let why = match keys.as_slice() {
            [] => Some("No keys selected".to_owned()),
            [key] if key.released && action == KeyAction::Release => {
                Some("This key is released already.".to_owned())
            }
            [key] => hindrance(action, key.state, &me),
            _ => barred_from(action, &me),
        };
        match why {
            Some(why) => self.app.alert(why, ""),
            None => self.app.acting.ask(action, keys),
        }
    }
}
