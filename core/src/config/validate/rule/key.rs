//! Checks how a rule reads keys.

use super::super::checks::{at_most, count, error, header, name, range};
use super::{At, Checked};
use crate::bounds::{HEADERS_MAX, PARTS_MAX};
use crate::config::{KeyRule, Part, Source, raw};
use crate::key::{KEY_HEADER, KEY_LENGTH_MAX_BYTES};

pub(super) fn key(path: At<'_>, raw: &raw::Key, source: Option<Source>) -> Checked<KeyRule> {
    range(&path("key.length_max"), raw.length_max, 1, KEY_LENGTH_MAX_BYTES)?;
    let (mut headers, forms) = (headers(path, raw)?, forms(path, raw)?);
    let names_header = raw.header.is_some() || !raw.also.is_empty();
    if let Some(field) = &raw.body {
        name(&path("key.body"), field)?;
        if names_header {
            return error(path("key.body"), "does not work with `header` and `also`. Remove them");
        }
    }
    if !forms.is_empty() && (names_header || raw.body.is_some()) {
        let reason = "does not work with `header`, `also` and `body`. Move them to `fallback`";
        return error(path("key.parts"), reason);
    }
    if !forms.is_empty() || raw.body.is_some() {
        headers.clear();
    }
    let first_id = source.and_then(|it| it.sender().first_id).filter(|_| !forms.is_empty());
    Ok(KeyRule {
        headers,
        body: raw.body.as_deref().map(steps),
        forms,
        first_id: first_id.map(|it| part(&path("source"), it)).transpose()?,
        scope: raw.scope,
        required: raw.required,
        syntax: raw.syntax,
        length_max: raw.length_max,
        upstream: raw.upstream,
    })
}

pub(super) fn label(path: &str, text: &str) -> Checked<Vec<Part>> {
    if ["authorization", "proxy-authorization", "cookie"].contains(&&*text.to_ascii_lowercase()) {
        return error(path, "is a secret, and all operators see labels. Use an order number");
    }
    if text.starts_with("body:") {
        return Ok(vec![part(path, text)?]);
    }
    let header = header(path, text).ok().map(Part::Header);
    Ok(header.into_iter().chain([part(path, &format!("body:{text}"))?]).collect())
}

fn headers(path: At<'_>, raw: &raw::Key) -> Checked<Vec<String>> {
    at_most(&path("key.also"), raw.also.len(), HEADERS_MAX)?;
    let preferred = raw.header.as_deref().unwrap_or(KEY_HEADER);
    let mut headers = vec![header(&path("key.header"), preferred)?];
    for (at, also) in raw.also.iter().enumerate() {
        let field = path(&format!("key.also[{at}]"));
        let also = header(&field, also)?;
        if headers.contains(&also) {
            return error(field, format!("`{also}` is a duplicate"));
        }
        headers.push(also);
    }
    Ok(headers)
}

fn forms(path: At<'_>, raw: &raw::Key) -> Checked<Vec<Vec<Part>>> {
    if raw.parts.is_empty() && raw.fallback.is_empty() {
        return Ok(Vec::new());
    }
    at_most(&path("key.fallback"), raw.fallback.len(), PARTS_MAX)?;
    let mut forms = vec![form(&path("key.parts"), &raw.parts)?];
    for (at, parts) in raw.fallback.iter().enumerate() {
        let field = path(&format!("key.fallback[{at}]"));
        let form = form(&field, parts)?;
        if forms.iter().any(|earlier| earlier.iter().all(|part| form.contains(part))) {
            return error(
                field,
                "has no effect, because it has all parts of an earlier list. Put it first",
            );
        }
        forms.push(form);
    }
    Ok(forms)
}

fn form(path: &str, parts: &[String]) -> Checked<Vec<Part>> {
    count(path, parts.len(), PARTS_MAX)?;
    let form = parts.iter().enumerate().map(|(at, it)| part(&format!("{path}[{at}]"), it));
    let form = form.collect::<Checked<Vec<_>>>()?;
    if form.last() == Some(&Part::Body) {
        return error(path, "ends with `body`. End it with the header or field that has the id");
    }
    Ok(form)
}

fn part(path: &str, text: &str) -> Checked<Part> {
    // Headers and fields can have such names, but these are most likely another notation.
    match text.strip_prefix("body:") {
        None if text == "body" => Ok(Part::Body),
        None if text.contains('.') => {
            let field = text.strip_prefix("body.").unwrap_or(text);
            error(path, format!("write `body:{field}` for a field of the body"))
        }
        None => header(path, text).map(Part::Header),
        Some(field)
            if field.starts_with("$.") || field.starts_with('/') || field.contains("].") =>
        {
            error(
                path,
                "write names and indexes with dots between them, such as `body:events.0.id`",
            )
        }
        Some(field) => name(path, field).map(|()| Part::Field(steps(field))),
    }
}

fn steps(field: &str) -> Vec<String> {
    field.split('.').map(str::to_owned).collect()
}
