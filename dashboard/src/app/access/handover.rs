//! Keeps what one user has typed and seen from the next user of the same browser tab.
//!
//! Forms outlast a session, in memory and in the tab's storage, so that you can sign in again and
//! go on. So the tab remembers its user, and starts afresh for anyone else.

use latchkey_api::access::Me;
use leptos::prelude::*;
use web_sys::Storage;

use crate::app::browser::dom::session_storage;
use crate::app::{App, Who};

/// How the names of all our entries in the tab's storage begin.
const OUR_ENTRIES: &str = "latchkey-";

/// The entry with the name of the tab's user.
const USER_ENTRY: &str = "latchkey-user";

/// Shows the dashboard to `me`, who has just signed in.
pub(crate) fn sign_in(app: App, me: Me) {
    // A browser that denies storage also denies cookies, so nobody has had a session in it.
    if let Some(storage) = session_storage() {
        let last_user = storage.get_item(USER_ENTRY).ok().flatten();
        if last_user.is_some_and(|name| name != me.actor) {
            remove_our_entries(&storage);
            // Loading the page again empties the memory. It fails only for another origin's window.
            let _ = window().location().reload();
            return;
        }
        let _ = storage.set_item(USER_ENTRY, &me.actor);
    }

    app.who.set(Who::SignedIn(me));
}

/// Under a base path, other programs share the storage.
fn remove_our_entries(storage: &Storage) {
    let names: Vec<String> = (0..storage.length().unwrap_or(0))
        .filter_map(|index| storage.key(index).ok().flatten())
        .collect();
    for name in names.iter().filter(|name| name.starts_with(OUR_ENTRIES)) {
        let _ = storage.remove_item(name);
    }
}
