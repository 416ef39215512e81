//! Hides fields such as `card_number` in a stored response's body before an operator sees it. It
//! reads JSON, forms and XML.

use quick_xml::events::{BytesEnd, BytesStart, BytesText, Event};
use quick_xml::{Reader, Writer};
use serde_json::Value;

use crate::http::json_tree::start_of;

/// How many values of a JSON body are parsed. Each gets an indented line, so this many already fill
/// more than an operator is shown.
const VALUES_MAX: usize = 20_000;

/// What is shown instead of a hidden value.
pub(super) const HIDDEN: &str = "(redacted)";

/// `text` without the values of the fields in `names`, which are in lower case. A body without
/// named fields, such as plain text, could have a secret anywhere, so all of it is hidden.
pub(super) fn redacted(text: &str, content_type: &str, names: &[String]) -> String {
    // A bare card number is valid JSON too, but has no name. So accept only objects and arrays.
    let json = start_of(text, VALUES_MAX).filter(|json| json.is_object() || json.is_array());
    if let Some(mut json) = json {
        hide(&mut json, names);
        return serde_json::to_string_pretty(&json).unwrap_or_default();
    }

    if names.is_empty() || text.is_empty() {
        return text.to_owned();
    }
    if content_type.contains("x-www-form-urlencoded") {
        return form(text, names);
    }
    // Pages are for people: their elements do not say what is in them.
    let xml = if content_type.contains("html") { None } else { xml(text, names) };
    xml.unwrap_or_else(|| HIDDEN.to_owned())
}

fn is_hidden(name: &str, names: &[String]) -> bool {
    names.contains(&name.to_ascii_lowercase())
}

fn hide(json: &mut Value, names: &[String]) {
    match json {
        Value::Object(members) => {
            for (name, value) in members {
                if is_hidden(name, names) {
                    *value = HIDDEN.into();
                } else {
                    hide(value, names);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| hide(item, names)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Names can have parts, as in `card[number]`.
fn form(text: &str, names: &[String]) -> String {
    text.split('&').map(|pair| form_pair(pair, names)).collect::<Vec<_>>().join("&")
}

fn form_pair(pair: &str, names: &[String]) -> String {
    let (name, _) = form_urlencoded::parse(pair.as_bytes()).next().unwrap_or_default();
    let mut parts = name.split(['[', ']', '.']);
    if parts.any(|part| is_hidden(part, names)) {
        format!("{name}={HIDDEN}")
    } else {
        pair.to_owned()
    }
}

/// Hides the elements and attributes in `names`, whatever their namespace prefix. `None` if the
/// text is not well-formed.
fn xml(text: &str, names: &[String]) -> Option<String> {
    let mut reader = Reader::from_str(text);
    let mut writer = Writer::new(Vec::new());
    let mut depth = 0_usize;
    let mut has_root = false;
    loop {
        let event = match reader.read_event().ok()? {
            Event::Start(start) => {
                has_root = true;
                let shown = Event::Start(attributes(&start, names)?);
                if is_hidden(start.local_name().into_inner(), names) {
                    reader.read_to_end(start.name()).ok()?;
                    writer.write_event(shown).ok()?;
                    writer.write_event(Event::Text(BytesText::new(HIDDEN))).ok()?;
                    Event::End(BytesEnd::new(start.name().into_inner().to_owned()))
                } else {
                    depth += 1;
                    shown
                }
            }
            Event::Empty(start) => {
                has_root = true;
                Event::Empty(attributes(&start, names)?)
            }
            Event::End(end) => {
                depth = depth.checked_sub(1)?;
                Event::End(end)
            }
            // Content outside of the root element has no name that could hide it.
            Event::Text(text) if depth == 0 && !text.trim().is_empty() => return None,
            Event::CData(_) | Event::GeneralRef(_) if depth == 0 => return None,
            // These could hold anything.
            Event::Comment(_) | Event::PI(_) | Event::DocType(_) => continue,
            Event::Eof => break,
            event @ (Event::Text(_) | Event::CData(_) | Event::Decl(_) | Event::GeneralRef(_)) => {
                event
            }
        };
        writer.write_event(event).ok()?;
    }

    let shown = String::from_utf8(writer.into_inner()).ok()?;
    (has_root && depth == 0).then_some(shown)
}

fn attributes(start: &BytesStart<'_>, names: &[String]) -> Option<BytesStart<'static>> {
    let mut shown = BytesStart::new(start.name().into_inner().to_owned());
    for attribute in start.attributes() {
        let mut attribute = attribute.ok()?;
        if is_hidden(attribute.key.local_name().into_inner(), names) {
            attribute.value = HIDDEN.into();
        }
        shown.push_attribute(attribute);
    }
    Some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(content_type: &str, text: &str) -> String {
        redacted(text, content_type, &["iban", "card", "number"].map(str::to_owned))
    }

    #[test]
    fn values_in_xml_are_hidden_by_the_names_of_elements_and_attributes() {
        let text = r#"<?xml version="1.0"?><!-- DE89 --><p:Doc xmlns:p="urn:iso:20022"><p:Amt Ccy="EUR">5 &lt; 6</p:Amt>
            <p:Id><p:IBAN>DE89</p:IBAN></p:Id><Card x="1"><Card>4242</Card>4242</Card><Pan Number='4242'/></p:Doc>"#;
        let shown = of("application/xml", text);
        assert!(!shown.contains("DE89") && !shown.contains("4242"), "{shown}");
        assert!(shown.contains(r#"<p:Amt Ccy="EUR">5 &lt; 6</p:Amt>"#), "{shown}");
        assert!(shown.contains("<p:IBAN>(redacted)</p:IBAN>"), "{shown}");
        assert!(shown.contains(r#"<Card x="1">(redacted)</Card><Pan Number="(redacted)"/>"#));
    }

    #[test]
    fn only_the_start_of_a_long_list_is_read_and_its_values_are_hidden() {
        let shown = of("application/json", &format!("[{}0]", r#"{"card":4242},"#.repeat(200_000)));
        assert!(!shown.contains("4242") && (64 << 10..1 << 20).contains(&shown.len()));
    }

    #[test]
    fn values_in_forms_are_hidden() {
        let shown = of("application/x-www-form-urlencoded", "id=7&card%5Bcvc%5D=1&Number=4242&a=b");
        assert_eq!(shown, "id=7&card[cvc]=(redacted)&Number=(redacted)&a=b");
    }

    #[test]
    fn text_without_field_names_is_hidden() {
        for text in [
            "the card 4242",
            "<a>4242",
            "<a></b>4242",
            "<a/>4242",
            "<a/><![CDATA[4242]]>",
            "<a/>&#52;242",
            "<a b=4242 b=1/>",
            "{\"card\": 4242",
            "4242",
        ] {
            assert_eq!(of("text/plain", text), HIDDEN, "{text}");
        }
        assert_eq!(of("text/html", "<p>4242</p>"), HIDDEN);
        assert_eq!(redacted("the card 4242", "text/plain", &[]), "the card 4242");
    }
}
