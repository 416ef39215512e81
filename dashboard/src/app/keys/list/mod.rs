//! The keys without a final result, stuck ones first.
//!
//! Filters, order and page are in the URL. While keys are selected or a dialog is open, the list
//! does not change: you act on what you saw.

mod bar;
mod expiry;
mod export;
mod filter;
mod keyboard;
mod row;
mod rows;
mod table;

use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::list::{Groups, KeyPage, KeyQuery, PAGE_MAX};
use leptos::prelude::*;

use crate::app::App;
use crate::app::browser::poll::{Poll, on_change, poll};
use crate::app::browser::{dom, fetch};
use crate::app::widgets::{parts, status};
use crate::logic::actions::{barred, hindrance};
use crate::logic::keys::commands;
use crate::logic::keys::selection::Selection;
use crate::logic::live_updates::Pause;
use crate::logic::{filters, words};
use rows::Rows;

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
    rows: Rows,
    selection: RwSignal<Selection>,
    /// The current row, for keyboard shortcuts.
    current: RwSignal<Option<String>>,
}

/// What an answer says besides its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Listed {
    query: KeyQuery,
    /// How many keys match, and how many of them are on this page.
    total: usize,
    number: usize,
    /// Whether there are more open keys than the server looks at.
    more: bool,
}

/// The page.
pub(crate) fn page(app: App) -> AnyView {
    let it = Page {
        app,
        query: Memo::new(move |_| app.location.with(|location| filters::read(&location.query))),
        listed: RwSignal::new(None),
        groups: RwSignal::new(Groups::default()),
        rows: Rows::new(),
        selection: RwSignal::new(Selection::default()),
        current: RwSignal::new(None),
    };
    let query = it.query;
    let poll =
        poll(app, EVERY_MS, move || ask(query.get_untracked()), move |answer| it.take(answer));
    poll.pause_while(Pause::Selection, move || it.selection.with(|all| !all.is_empty()));
    it.follow(poll);
    keyboard::listen(it);
    let cli = move || query.with(|it| commands::cli_list(&dom::root(), it));
    let curl = move || query.with(|query| commands::curl_list(&dom::root(), query));
    view! {
        {status::top(app, poll, "Open keys")}
        {expiry::warning(it)}
        {filter::filter(it)}
        {bar::bar(it)}
        {table::content(it, poll)}
        {parts::shell_lines(app, None, cli, curl)}
    }
    .into_any()
}

async fn ask(query: KeyQuery) -> fetch::ApiResult<(KeyQuery, KeyPage)> {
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
    fn take(self, (query, page): (KeyQuery, KeyPage)) {
        // Ignore the response to an older query: the next one is on its way.
        if self.query.with_untracked(|now| *now != query) {
            return;
        }
        self.app.heard(page.now_us);
        let KeyPage { keys, total, groups, more, .. } = page;
        let number = self.rows.take(keys);
        let is_new =
            self.listed.with_untracked(|it| it.as_ref().is_none_or(|it| it.query != query));
        if is_new {
            self.app.say(format!("{} listed", words::keys(total)));
        }
        self.show_groups(groups, is_new);
        let listed = Some(Listed { query, total, number, more });
        if self.listed.with_untracked(|before| *before != listed) {
            self.listed.set(listed);
        }
    }

    /// Shows new choices in the filters. They would close a list that is open, so they wait for the next
    /// question while a filter has the focus.
    fn show_groups(self, groups: Groups, is_new: bool) {
        let focused = dom::focused().filter(|element| element.tag_name() == "SELECT");
        if (focused.is_some() && !is_new) || self.groups.with_untracked(|it| *it == groups) {
            return;
        }
        self.groups.set(groups);
        if let Some(id) = focused.map(|element| element.id()) {
            request_animation_frame(move || dom::focus(&id));
        }
    }

    /// Loads the page again when the address changes, or keys were changed.
    fn follow(self, poll: Poll) {
        // You act on what you see: other filters have another selection, other pages the same.
        let filters = Memo::new(move |_| {
            let (sort, reverse, page, limit) = (None, None, None, None);
            KeyQuery { sort, reverse, page, limit, ..self.query.get() }
        });
        on_change(move || filters.get(), move || self.selection.set(Selection::default()));
        let asked_else = move || {
            self.current.set(None);
            poll.ask_now();
        };
        on_change(move || self.query.get(), asked_else);
        let done = move || {
            self.selection.set(Selection::default());
            poll.ask_now();
        };
        on_change(move || self.app.acting.done.get(), done);
    }

    /// Changes the query, and goes to the first page.
    fn ask_else(self, change: impl FnOnce(&mut KeyQuery)) {
        let mut query = self.query.get_untracked();
        query.page = None;
        change(&mut query);
        self.app.ask_else(&filters::write(&query));
    }

    /// Selects all keys that match, on all pages.
    fn select_all(self) {
        let (query, selection) = (self.query.get_untracked(), self.selection.get_untracked());
        leptos::task::spawn_local(async move {
            let answer = all_matching(&query).await;
            // You may have left the page, or selected something else.
            let is_wanted = self.query.try_get_untracked().as_ref() == Some(&query)
                && self.selection.with_untracked(|now| *now == selection);
            match answer {
                Ok(page) if is_wanted => {
                    self.selection.update(|selection| selection.add(&page.keys))
                }
                Ok(_) => {}
                Err(failure) => {
                    self.app.note(&failure);
                    self.app.say(failure.title());
                }
            }
        });
    }

    /// Opens the dialog for the selected keys, or else for the current row.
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
            _ => barred(&me),
        };
        match why {
            Some(why) => self.app.say(why),
            None => self.app.acting.ask(action, keys),
        }
    }
}
