//! Looks up the keys that a `latchkey keys` command works on: by name, or by filters such as
//! `--rule`. A key's *identity* is the digest under which it is stored.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use clap::Args;
use latchkey_api::keys::list::{
    FIND_MANY_MAX, FindKeys, FindManyKeys, FoundKeys, FoundManyKeys, KeyPage, PAGE_MAX,
};
use latchkey_api::keys::{KeyDetail, KeyQuery, KeySummary, is_identity};
use latchkey_api::problem::Code;
use latchkey_core::time::StoreTime;

use super::filters::Filters;
use super::key_table;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::http::{ApiResponse, Client};
use crate::commands::shared::terminal;
use crate::output::print_aside;
use crate::text;

/// Within this time, each server has written the ids of its rejected requests to the store.
const SHARED_WITHIN: Duration = Duration::from_secs(15);
const SEARCH_PAUSE: Duration = Duration::from_secs(3);

/// How a name finds its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lookup {
    /// To change a key, you need its whole name.
    Whole,
    /// A part of the name is enough.
    Part,
    /// Like `Part`, and waits for a request's id that a server has not written to the store yet.
    PartAndWait,
}

/// The keys of a change.
#[derive(Args, Clone, Debug)]
pub struct Which {
    /// Keys, each by an exact match of the label, the client's key, 8 or more digits of an identity, the
    /// upstream key, or a request id
    #[arg(id = "key", value_name = "KEY")]
    pub keys: Vec<String>,

    /// Or stuck keys that match.
    #[command(flatten)]
    pub filters: Filters,
}

/// The keys that a command works on.
pub(super) struct Selection {
    pub(super) keys: Vec<KeySummary>,
    /// The store's time.
    pub(super) now: StoreTime,
    /// Whether more keys match than one selection takes.
    pub(super) more: bool,
}

/// Everything about the key that `name` names, or is a part of.
pub(super) fn detail(
    client: &Client,
    name: &str,
    of_client: Option<&str>,
) -> Result<ApiResponse<KeyDetail>, Failure> {
    detail_by(client, name, of_client, Lookup::Part)
}

/// Like [`detail`], with another `lookup`.
pub(super) fn detail_by(
    client: &Client,
    name: &str,
    of_client: Option<&str>,
    lookup: Lookup,
) -> Result<ApiResponse<KeyDetail>, Failure> {
    let identity = if is_identity(name) {
        name.to_owned()
    } else {
        let (key, _now) = find_one(client, name, of_client, lookup)?;
        key.identity
    };

    client.get(&format!("/keys/{identity}"), &()).map_err(|failure| {
        let is_absent =
            matches!(failure, Failure::ErrorResponse { code: Some(Code::NotFound), .. });
        if is_absent { not_found(name) } else { failure }
    })
}

/// The one key that `name` names, and the store's time. Fails if there is none, or if several
/// match.
fn find_one(
    client: &Client,
    name: &str,
    of_client: Option<&str>,
    lookup: Lookup,
) -> Result<(KeySummary, StoreTime), Failure> {
    let text = terminal::name_or_input(name)?;
    let query = FindKeys { text, client: of_client.map(str::to_owned), namespace: None };
    let found = search(client, &query, lookup)?;
    Ok((only_key(name, &found, lookup)?, found.now_us))
}

/// The one key that was `found` for `name`.
fn only_key(name: &str, found: &FoundKeys, lookup: Lookup) -> Result<KeySummary, Failure> {
    let needs_whole_name = lookup == Lookup::Whole;
    match found.keys.as_slice() {
        [] if found.more => Err(Failure::NotDone(format!(
            "Key not found: {}. The store has more keys than a search looks at, so it may exist. \
             Use its identity, or the client's whole key with --client.",
            text::shown(name)
        ))),
        [] if found.client.is_some() => Err(Failure::NotDone(format!(
            "Key not found: {} is a client without recent keys. See `latchkey report`.",
            text::shown(name)
        ))),
        [] => Err(not_found(name)),
        [key] if key.is_earlier_try && needs_whole_name => Err(Failure::NotDone(format!(
            "This name belongs to an earlier try of the order {}, and only the current try can be \
             changed. Nothing was changed. Look at the order with `latchkey keys show {}`, and use \
             that identity to change it.",
            text::shown(key.name()),
            key.identity,
        ))),
        [key] if found.exact || !needs_whole_name => Ok(key.clone()),
        _ => Err(refuse_ambiguous(found)),
    }
}

/// Prints the keys that match, and says how to name one of them.
fn refuse_ambiguous(found: &FoundKeys) -> Failure {
    // A client can have one key under several identities. Only the wide table has whole ones.
    let clients: HashSet<_> = found.keys.iter().map(|key| &key.client).collect();
    let needs_identity = found.exact && clients.len() < found.keys.len();
    print_aside(&key_table::table(&found.keys, found.now_us, needs_identity).lines());

    let why = match (found.keys.len(), found.exact) {
        (_, false) if found.client.is_some() => {
            "This is a client's name. Use the name of one of its keys.".to_owned()
        }
        (_, false) if found.more => "More keys than these match. Use a whole name.".to_owned(),
        (1, _) => "This key has another name. Use its whole name to change it.".to_owned(),
        (number, true) if needs_identity => {
            format!("{number} keys have this name. Use the identity of one instead.")
        }
        (number, true) => format!("{number} keys have this name. Add --client."),
        (number, false) => format!("{number} keys match. Use a whole name."),
    };
    Failure::Usage(why)
}

/// Asks the server. `PartAndWait` repeats an empty search for up to [`SHARED_WITHIN`].
fn search(client: &Client, query: &FindKeys, lookup: Lookup) -> Result<FoundKeys, Failure> {
    let mut found: FoundKeys = client.post("/keys/find", query)?;
    if lookup == Lookup::PartAndWait && found.keys.is_empty() && found.client.is_none() {
        print_aside(&format!(
            "Not found yet. Waiting up to {SHARED_WITHIN:?} for the latest requests of all \
             servers.\n"
        ));
        let began = Instant::now();
        while found.keys.is_empty() && began.elapsed() < SHARED_WITHIN {
            std::thread::sleep(SEARCH_PAUSE);
            found = client.post("/keys/find", query)?;
        }
    }
    Ok(found)
}

/// Up to 10,000 keys that match.
pub(super) fn all(client: &Client, query: KeyQuery) -> Result<ApiResponse<KeyPage>, Failure> {
    client.get("/keys", &KeyQuery { limit: Some(PAGE_MAX), ..query })
}

/// The keys of a change: those that are named, or else the stuck ones that match the filters.
pub(super) fn selected(client: &Client, which: &Which) -> Result<Selection, Failure> {
    let Which { keys: names, filters } = which;
    if names.is_empty() {
        return stuck_keys(client, filters);
    }

    let other_filters = Filters { client: None, ..filters.clone() };
    if other_filters != Filters::default() {
        let why = "Only --client can be combined with named keys. Nothing was changed.";
        return Err(Failure::Usage(why.to_owned()));
    }

    let of_client = filters.client.as_deref();
    let selection = match names.as_slice() {
        [name] => one_named(client, name, of_client)?,
        _ => all_named(client, names, of_client)?,
    };
    terminal::check_no_key_is_left(names)?;
    Ok(selection)
}

fn one_named(client: &Client, name: &str, of_client: Option<&str>) -> Result<Selection, Failure> {
    let (key, now) = if is_identity(name) {
        let detail = detail(client, name, None)?.body;
        (detail.summary, detail.now_us)
    } else {
        find_one(client, name, of_client, Lookup::Whole)?
    };
    Ok(Selection { keys: vec![key], now, more: false })
}

/// The key of each name, in their order and without repeats. Fails at the first name that has no
/// key, or several.
fn all_named(
    client: &Client,
    names: &[String],
    of_client: Option<&str>,
) -> Result<Selection, Failure> {
    let mut selection = Selection { keys: Vec::new(), now: StoreTime(0), more: false };
    for chunk in names.chunks(FIND_MANY_MAX) {
        let mut query =
            FindManyKeys { client: of_client.map(str::to_owned), ..FindManyKeys::default() };
        for name in chunk {
            if is_identity(name) {
                query.identities.push(name.clone());
            } else {
                query.texts.push(terminal::name_or_input(name)?);
            }
        }
        let found: FoundManyKeys = client.post("/keys/find-many", &query)?;

        let mut results = found.results.iter();
        for name in chunk {
            let key = if is_identity(name) {
                found.keys.iter().find(|key| key.identity.eq_ignore_ascii_case(name)).cloned()
            } else {
                results.next().map(|result| only_key(name, result, Lookup::Whole)).transpose()?
            };
            selection.keys.push(key.ok_or_else(|| not_found(name))?);
        }

        selection.now = found.now_us;
        if names.len() > FIND_MANY_MAX {
            print_aside(&format!("Found {} of {} names\n", selection.keys.len(), names.len()));
        }
    }

    let mut identities = HashSet::new();
    selection.keys.retain(|key| identities.insert(key.identity.clone()));
    Ok(selection)
}

fn stuck_keys(client: &Client, filters: &Filters) -> Result<Selection, Failure> {
    if *filters == Filters::default() {
        let why = "Name keys, or select stuck ones with --rule, --client, --cause, --gateway, \
                   --state, --older-than, --path or --since.";
        return Err(Failure::Usage(why.to_owned()));
    }

    let page = all(client, KeyQuery { stuck: Some(true), ..filters.query() })?.body;
    if let Some(sentence) = page.left_out_by_path.sentence() {
        print_aside(&format!("{sentence}\n"));
    }
    let more = page.more || page.total > page.keys.len();
    if more {
        print_aside("These are not all keys that match. Repeat the command for the others.\n");
    }
    Ok(Selection { keys: page.keys, now: page.now_us, more })
}

/// The identity of the key with exactly this `name`.
pub(super) fn identity_of(
    client: &Client,
    name: &str,
    of_client: Option<&str>,
) -> Result<String, Failure> {
    let filters = Filters { client: of_client.map(str::to_owned), ..Filters::default() };
    let which = Which { keys: vec![name.to_owned()], filters };
    let key = selected(client, &which)?.keys.pop();
    Ok(key.map(|key| key.identity).unwrap_or_default())
}

fn not_found(name: &str) -> Failure {
    Failure::NotDone(format!(
        "Key not found: {}. It may have expired, or no rule has guarded its request. For a \
         completed key, use a whole name: its label, key, event id, the upstream key, or the id of \
         the request that ran. Ids of replays and of older rejected requests are not kept, so ask \
         the client for its key. A new id can take {SHARED_WITHIN:?} to appear.",
        text::shown(name)
    ))
}

/// The same as [`selected`], but filters also find the keys that the server asks the service about.
pub(super) fn selected_or_asked_about(
    client: &Client,
    which: &Which,
) -> Result<Vec<KeySummary>, Failure> {
    let mut keys = selected(client, which)?.keys;
    if which.keys.is_empty() {
        let asked_about = KeyQuery { asking: Some(true), ..which.filters.query() };
        keys.extend(all(client, asked_about)?.body.keys);
    }
    Ok(keys)
}
