//! Checks how a rule reads keys.
//!
//! A *part* is one place in a request, such as `header:x-depot` or `body:event.id`. A *form* is a
//! list of parts that together make a key, with the id last. `key.parts` is a rule's first form,
//! and `key.fallback` has the others.

use super::Field;
use crate::bounds::{HEADERS_MAX, PARTS_MAX};
use crate::config::{KeyRule, Part, Source, raw};
use crate::fingerprint::is_credential_name;
use crate::http::our_headers;
use crate::http::part::{FORMS, is_header_name};
use crate::key::KEY_LENGTH_MAX_BYTES;

pub(super) fn key(rule: &Field<'_>, raw: &raw::Key, source: Option<Source>) -> KeyRule {
    let field = rule.at("key");
    field.at("length_max").range(raw.length_max, 1, KEY_LENGTH_MAX_BYTES);
    let mut headers = headers(&field, raw);
    let mut forms = forms(&field, raw);

    check_one_place(&field, raw);
    if let Some(query) = &raw.query {
        forms = vec![vec![part(&field.at("query"), &format!("query:{query}"))]];
    }
    if !forms.is_empty() || raw.body.is_some() {
        headers.clear();
    }

    let first_id = match source {
        Some(source) if !forms.is_empty() => source.sender().first_id,
        Some(_) | None => None,
    };

    // Key headers often have names such as `client-token`, so only unambiguous credential names
    // count here.
    let is_credential = headers.iter().chain(&raw.body).any(|name| is_credential_name(name))
        || forms.iter().filter_map(|form| form.last()).any(Part::is_credential);

    KeyRule {
        // `sessions::apply` sets this for a rule with `one_at_a_time`.
        is_session: false,
        is_credential,
        headers,
        body: raw.body.as_deref().map(path_segments),
        forms,
        first_id: first_id.map(|id| part(&rule.at("source"), id)),
        scope: raw.scope,
        required: raw.required,
        syntax: raw.syntax,
        length_max: raw.length_max,
        upstream: raw.upstream.unwrap_or_default(),
        upstream_without_body: raw.upstream.unwrap_or_default(),
    }
}

/// Checks that the key is either in headers, in `body`, in `parts` or in `query`.
fn check_one_place(field: &Field<'_>, raw: &raw::Key) {
    let names_header = raw.header.is_some() || !raw.also.is_empty();
    let names_parts = !raw.parts.is_empty() || !raw.fallback.is_empty();

    if let Some(body) = &raw.body {
        field.at("body").name(body);
        if names_header {
            field.at("body").error("does not work with `header` and `also`. Remove them");
        }
    }
    if names_parts && (names_header || raw.body.is_some()) {
        let reason = "does not work with `header`, `also` and `body`. Move them to `fallback`";
        field.at("parts").error(reason);
    }
    if raw.query.is_some() && (names_header || raw.body.is_some() || names_parts) {
        let reason = "does not work with `header`, `also`, `body` and `parts`. For several \
                      places, use `parts` and `fallback`, with a part such as \
                      `query:requestid`";
        field.at("query").error(reason);
    }
}

/// The parts in which a request's label, such as an order number, is looked for.
pub(super) fn label(field: &Field<'_>, text: &str) -> Vec<Part> {
    let lower = text.to_ascii_lowercase();
    if ["authorization", "proxy-authorization", "cookie"].contains(&lower.as_str()) {
        field.error("is a secret, and all operators see labels. Use an order number");
    }

    // Only these prefixes select a request part. Other text with a colon names a body field, such
    // as `dc:identifier`.
    if let Some(("header" | "cookie" | "query" | "path" | "body", _)) = text.split_once(':') {
        return vec![part(field, text)];
    }

    // A bare name can be a header or a body field.
    let mut parts = Vec::new();
    if is_header_name(text) {
        parts.push(Part::Header(lower));
    }
    parts.push(part(field, &format!("body:{text}")));
    parts
}

fn headers(field: &Field<'_>, raw: &raw::Key) -> Vec<String> {
    let preferred = raw.header.as_deref().unwrap_or(our_headers::KEY);
    let mut headers = vec![field.at("header").header(preferred)];
    for (item, also) in field.at("also").items(raw.also.clone(), HEADERS_MAX) {
        let also = item.header(&also);
        if headers.contains(&also) {
            item.error(format!("`{also}` is a duplicate"));
        }
        headers.push(also);
    }
    headers
}

fn forms(field: &Field<'_>, raw: &raw::Key) -> Vec<Vec<Part>> {
    if raw.parts.is_empty() && raw.fallback.is_empty() {
        return Vec::new();
    }

    let mut forms = vec![form(&field.at("parts"), raw.parts.clone())];
    for (item, parts) in field.at("fallback").items(raw.fallback.clone(), PARTS_MAX) {
        let form = form(&item, parts);
        if forms.iter().any(|earlier| shadows(earlier, &form)) {
            item.error("has no effect, because it has all parts of an earlier list. Put it first");
        }
        forms.push(form);
    }
    forms
}

/// Whether each request that has all parts of `later` also has those of `earlier`.
fn shadows(earlier: &[Part], later: &[Part]) -> bool {
    !earlier.is_empty() && earlier.iter().all(|part| later.contains(part))
}

pub(super) fn form(field: &Field<'_>, parts: Vec<String>) -> Vec<Part> {
    let parts = field.non_empty_items(parts, PARTS_MAX);
    let form: Vec<_> = parts.iter().map(|(item, text)| part(item, text)).collect();
    if form.last() == Some(&Part::Body) {
        field.error("ends with `body`. End it with the header or field that has the id");
    }
    form
}

/// Parses a part. A bare name is a header. After an error, the result is a dummy header.
pub(super) fn part(field: &Field<'_>, text: &str) -> Part {
    if text == "body" {
        return Part::Body;
    }
    if text.contains(':') {
        return field.valid(text.parse()).unwrap_or_else(|| Part::Header(text.to_owned()));
    }

    // A header's name can contain a dot, but the user most likely meant a field of the body.
    if text.contains('.') {
        let in_body = text.strip_prefix("body.").unwrap_or(text);
        field.error(format!("write `body:{in_body}` for a field of the body"));
    } else if field.name(text) && !is_header_name(text) {
        field.error(format!("is not a header's name. Write {FORMS}"));
    }
    Part::Header(text.to_ascii_lowercase())
}

fn path_segments(field: &str) -> Vec<String> {
    field.split('.').map(str::to_owned).collect()
}
