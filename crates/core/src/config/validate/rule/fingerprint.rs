//! Checks a rule's `fingerprint`: which parts of a request a retry must repeat. One set of such
//! settings is a *recipe*.

use latchkey_basics::sort::sort;

use super::{Field, key};
use crate::bounds::HEADERS_MAX;
use crate::config::{KeyRule, KeyScope, raw};
use crate::fingerprint::{BodyMode, Format, HostMode, Recipe};

/// The current recipe, and then those in `fingerprint.previous`, which stored keys may still have.
pub(super) fn fingerprints(field: &Field<'_>, raw: raw::Fingerprint, key: &KeyRule) -> Vec<Recipe> {
    let raw::Fingerprint { body, headers, query_exclude, host, body_exclude, normalize, previous } =
        raw;
    let first = raw::Recipe { body, headers, query_exclude, host, body_exclude, normalize };

    let mut recipes = vec![recipe(field, first)];
    for (index, raw) in previous.into_iter().enumerate() {
        recipes.push(recipe(&field.at("previous").item(index), raw));
    }

    if recipes.iter().any(|recipe| recipe.body == BodyMode::Ignore) && key.scope != KeyScope::Url {
        let reason =
            "`ignore` needs key.scope `url`. Otherwise different requests would share a response";
        field.at("body").error(reason);
    }
    if host == HostMode::Ignore && key.scope == KeyScope::Url {
        let reason = "with key.scope `url`, each host has its own keys, so a retry at another host \
                      would run again. Use another scope";
        field.at("host").error(reason);
    }
    recipes
}

fn recipe(field: &Field<'_>, raw: raw::Recipe) -> Recipe {
    let raw::Recipe { body, headers, query_exclude, host, mut body_exclude, normalize } = raw;
    let has_default_formats = normalize.is_none();
    let mut normalize = normalize.unwrap_or_default();

    let headers = field.at("headers").items(headers, HEADERS_MAX);
    let headers = headers.iter().map(|(item, text)| header_or_cookie(item, text)).collect();
    for (list, names) in [("query_exclude", &query_exclude), ("body_exclude", &body_exclude)] {
        for (item, excluded) in field.at(list).items(names.clone(), HEADERS_MAX) {
            item.name(&excluded);
        }
    }

    let reads_forms = normalize.contains(&Format::Form) || normalize.contains(&Format::Multipart);
    if !body_exclude.is_empty() && body == BodyMode::Raw && !reads_forms {
        let reason = "has no effect on raw bodies. Set `body` to `json`, or add `form` or \
                      `multipart` to `normalize`";
        field.at("body_exclude").error(reason);
    }

    // Sort, so that the order in the configuration does not change the fingerprint settings.
    sort(&mut body_exclude);
    sort(&mut normalize);
    normalize.dedup();

    Recipe {
        body,
        headers,
        query_exclude,
        host,
        body_exclude,
        normalize,
        has_default_formats,
        ..Recipe::default()
    }
}

/// Validates an entry of `fingerprint.headers`: a header's name, or `cookie:NAME`.
fn header_or_cookie(field: &Field<'_>, text: &str) -> String {
    if text.starts_with("cookie:") {
        key::part(field, text).to_string()
    } else {
        field.header(text)
    }
}
