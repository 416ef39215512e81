//! Checks that a client can use the response that an operator supplies: its status, headers and
//! body must fit each other. Nobody can correct a recorded response, and each retry gets it.

use latchkey_api::keys::operations::SuppliedResponse;
use quick_xml::Reader;
use quick_xml::events::Event;
use serde::de::IgnoredAny;

use super::headers::media_type;

/// The statuses that send a client to the address in `Location` (RFC 9110 §15.4).
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];

/// The statuses whose responses end after their headers.
const WITHOUT_BODY: [u16; 3] = [204, 205, 304];

/// Says why clients could not use `response`, and what to do.
pub(super) fn check(status: u16, response: &SuppliedResponse) -> Result<(), String> {
    let SuppliedResponse { headers, body } = response;
    let lines = |name: &'static str| headers.iter().filter(move |line| line.name == name);

    for name in ["content-type", "location"] {
        if lines(name).count() > 1 {
            return Err(format!("The response has several {name} headers. Keep only one."));
        }
    }

    let has_location = lines("location").any(|line| !line.value.trim().is_empty());
    if REDIRECTS.contains(&status) && !has_location {
        return Err(format!(
            "The status {status} is a redirect, and the response does not say where to. Add a \
             location header with a path, such as /orders/17, or use another status."
        ));
    }

    if WITHOUT_BODY.contains(&status) {
        if body.is_empty() {
            return Ok(());
        }
        return Err(format!(
            "Clients get no body with the status {status}. Remove the body, or use a status such \
             as 200."
        ));
    }

    let content_type = lines("content-type").next().map(media_type).unwrap_or_default();
    check_body(&content_type, body).map_err(|why| {
        format!(
            "The body is {why}. Clients could not read it as {content_type}. Correct the body, or \
             change its content type."
        )
    })
}

fn check_body(media_type: &str, body: &str) -> Result<(), String> {
    match media_type.rsplit(['/', '+']).next() {
        Some("json" | "x-json") => check_json(body),
        Some("jsonl" | "ndjson" | "x-ndjson") => {
            body.lines().filter(|line| !line.trim().is_empty()).try_for_each(check_json)
        }
        Some("xml") => check_xml(body).map_err(|why| format!("invalid XML: {why}")),
        Some(_) | None => Ok(()),
    }
}

fn check_json(text: &str) -> Result<(), String> {
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Ok(()),
        Err(why) => Err(format!("invalid JSON: {why}")),
    }
}

/// Fails unless `text` has one root element, and closes each element that it opens.
fn check_xml(text: &str) -> Result<(), String> {
    let mut reader = Reader::from_str(text);
    let mut depth = 0_usize;
    let mut roots = 0_usize;

    loop {
        let event = reader.read_event().map_err(|why| why.to_string())?;
        if let Event::Start(element) | Event::Empty(element) = &event {
            roots += usize::from(depth == 0);
            if let Some(why) = element.attributes().find_map(Result::err) {
                return Err(why.to_string());
            }
        }

        match event {
            Event::Start(_) => depth += 1,
            Event::End(_) => depth = depth.saturating_sub(1),
            Event::Text(text) if depth == 0 && !text.trim().is_empty() => {
                return Err("it has text outside of its root element".to_owned());
            }
            Event::Eof if depth > 0 => return Err("an element is not closed".to_owned()),
            Event::Eof if roots != 1 => return Err("it needs exactly one root element".to_owned()),
            Event::Eof => return Ok(()),
            Event::Empty(_)
            | Event::Text(_)
            | Event::CData(_)
            | Event::Comment(_)
            | Event::Decl(_)
            | Event::PI(_)
            | Event::DocType(_)
            | Event::GeneralRef(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::HeaderLine;

    use super::*;

    const JSON: &str = "content-type: application/json; charset=utf-8";
    const XML: &str = "content-type: application/soap+xml";

    fn checked(status: u16, lines: &[&str], body: &str) -> Result<(), String> {
        let line = |line: &&str| {
            let (name, value) = line.split_once(": ").unwrap();
            HeaderLine { name: name.to_owned(), value: value.to_owned() }
        };
        let headers = lines.iter().map(line).collect();
        check(status, &SuppliedResponse { headers, body: body.to_owned() })
    }

    #[test]
    fn a_response_whose_parts_contradict_each_other_is_refused() {
        for (status, lines, body, cause) in [
            (201, &[JSON][..], r#"{"id": 17"#, "invalid JSON"),
            (201, &[JSON], "", "invalid JSON"),
            (402, &["content-type: Application/Problem+JSON"], "declined", "invalid JSON"),
            (200, &["content-type: application/x-ndjson"], "{}\n{", "invalid JSON"),
            (200, &[XML], "<a><b></a>", "invalid XML"),
            (200, &[XML], "<a>", "not closed"),
            (200, &[XML], "<a/><b/>", "one root"),
            (200, &[XML], "<a id=17/>", "invalid XML"),
            (200, &[XML], "<a>Smith & Sons</a>", "invalid XML"),
            (200, &[XML], "paid", "outside"),
            (303, &[], "", "location"),
            (302, &["location:  "], "", "location"),
            (204, &[JSON], "{}", "no body"),
            (200, &[JSON, XML], "{}", "several content-type"),
            (303, &["location: /a", "location: /b"], "", "several location"),
        ] {
            let why = checked(status, lines, body).expect_err(body);
            assert!(why.contains(cause), "{cause}: {why}");
        }
    }

    #[test]
    fn a_response_that_clients_can_read_is_accepted() {
        for (status, lines, body) in [
            (201, &[JSON][..], "{\"id\": 17}\n"),
            (200, &["content-type: application/x-ndjson"], "{}\n{}\n"),
            (200, &[XML], "<?xml version=\"1.0\"?>\n<a id=\"17\"><b/>5 &lt; 6</a>\n"),
            (200, &["content-type: text/plain"], "{"),
            (200, &[], "paid"),
            (204, &[JSON], ""),
            (303, &["location: /orders/17"], ""),
        ] {
            assert_eq!(checked(status, lines, body), Ok(()), "{body}");
        }
    }
}
