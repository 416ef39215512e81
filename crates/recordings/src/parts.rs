//! Lists the parts of a request or a response, by their names in rules: `cookie:sessionid`,
//! `body:order.id`.
//!
//! The filter only looks for the parts that a rule names, so it has no such list. Nothing here
//! decides a result.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::har::{Exchange, Message};

/// As a `Value`, JSON takes many times its size.
const JSON_BYTES_MAX: usize = 1024 * 1024;
const PARTS_MAX: usize = 2_000;
const NAME_BYTES_MAX: usize = 128;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How many parts of a whole recording are compared.
pub(crate) const COMPARED_PARTS_MAX: usize = 200_000;

/// Beginnings of the headers that describe a browser, a connection or a cache, and no purchase.
const STANDARD_HEADERS: &str = "accept access-control- cache- cf- content- dnt etag expires if- \
    last-modified origin pragma priority proxy- referer sec- trace upgrade- user-agent vary \
    x-cache x-request-id x-requested-";

/// How many items of a JSON array are listed.
const ITEMS_MAX: usize = 5;

/// The first value of each part.
#[derive(Default)]
pub(crate) struct Parts(pub(crate) BTreeMap<String, String>);

impl Parts {
    pub(crate) fn of_request(exchange: &Exchange) -> Self {
        let mut parts = Self::default();
        let (_, query) = exchange.path_and_query();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            parts.add(format!("query:{name}"), &value);
        }
        parts.add_message(&exchange.request);
        if exchange.request.content_type().contains("xml") {
            parts.add_xml(&String::from_utf8_lossy(exchange.request.bytes()));
        }
        parts
    }

    pub(crate) fn of_response(exchange: &Exchange) -> Self {
        let mut parts = Self::default();
        // A request that failed or was cancelled gets the status 0.
        parts.add("status".to_owned(), &exchange.status.unwrap_or(0).to_string());
        parts.add_message(&exchange.response);
        parts
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn add(&mut self, name: String, value: &str) {
        if self.0.len() < PARTS_MAX
            && name.len() <= NAME_BYTES_MAX
            && name.bytes().all(|byte| byte.is_ascii_graphic())
        {
            self.0.entry(name).or_insert_with(|| value.to_owned());
        }
    }

    fn add_message(&mut self, message: &Message) {
        for (name, value) in &message.headers {
            match name.as_str() {
                "cookie" => self.add_cookies(value.split(';')),
                "set-cookie" => self.add_cookies(value.split(';').take(1)),
                _ => self.add(format!("header:{name}"), value),
            }
        }

        let content_type = message.content_type();
        let body = message.bytes();
        if let Some(json) = json_in(body) {
            self.add_json("", &json);
        } else if content_type.starts_with("application/x-www-form-urlencoded") {
            for (name, value) in form_urlencoded::parse(body).take(PARTS_MAX) {
                self.add_field(&name, &value);
            }
        } else if content_type.starts_with("multipart/") {
            self.add_multipart(&String::from_utf8_lossy(body));
        }
    }

    fn add_multipart(&mut self, body: &str) {
        for part in body.split("\r\n--").take(PARTS_MAX) {
            if let Some((head, value)) = part.split_once("\r\n\r\n")
                && !head.contains("filename")
                && let Some(name) = head.split('"').nth(1)
            {
                self.add_field(name, value);
            }
        }
    }

    /// No rule can read XML, but it tells calls apart. An element's value is its text or its first
    /// child: `xml:Body=<Pay>`.
    fn add_xml(&mut self, xml: &str) {
        let mut parent = "root";
        for element in xml.split('<').filter(|tag| tag.starts_with(char::is_alphabetic)) {
            let (tag, text) = element.split_once('>').unwrap_or_default();
            let name = last_name(tag.split([' ', '/', '\r', '\n']).next().unwrap_or(tag));
            self.add(format!("xml:{parent}"), &format!("<{name}>"));
            if !text.trim().is_empty() {
                self.add(format!("xml:{name}"), text.trim());
            }
            parent = name;
        }
    }

    fn add_cookies<'a>(&mut self, cookies: impl Iterator<Item = &'a str>) {
        for (name, value) in cookies.filter_map(|cookie| cookie.trim().split_once('=')) {
            self.add(format!("cookie:{name}"), value);
        }
    }

    /// Rules call the field `metadata[order]` of a form `body:metadata.order`, and can look into a
    /// field with JSON.
    fn add_field(&mut self, name: &str, value: &str) {
        let path = if name.contains("[]") {
            name.to_owned()
        } else {
            name.replace('[', ".").replace(']', "")
        };
        match json_in(value.as_bytes()) {
            Some(json) => self.add_json(&path, &json),
            None => self.add(format!("body:{path}"), value),
        }
    }

    fn add_json(&mut self, path: &str, json: &Value) {
        if path.len() > NAME_BYTES_MAX {
            return;
        }

        let below =
            |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
        match json {
            Value::Object(members) => {
                for (name, member) in members {
                    self.add_json(&below(name), member);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().take(ITEMS_MAX).enumerate() {
                    self.add_json(&below(&index.to_string()), item);
                }
            }
            Value::String(text) => self.add(format!("body:{path}"), text),
            Value::Bool(_) | Value::Number(_) => {
                self.add(format!("body:{path}"), &json.to_string())
            }
            Value::Null => {}
        }
    }
}

fn json_in(bytes: &[u8]) -> Option<Value> {
    let bytes = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes).trim_ascii_start();
    if bytes.len() > JSON_BYTES_MAX || !matches!(bytes, [b'{' | b'[', ..]) {
        return None;
    }
    serde_json::from_slice(bytes).ok()
}

pub(crate) fn is_standard_header(part: &str) -> bool {
    let header = part.strip_prefix("header:").unwrap_or_default();
    header == "te" || STANDARD_HEADERS.split(' ').any(|start| header.starts_with(start))
}

/// Whether `text`, in any case, contains one of the `words`, which must be in lower case.
pub(crate) fn has_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

/// `id` for `body:order.id`.
pub(crate) fn last_name(part: &str) -> &str {
    part.rsplit([':', '.']).next().unwrap_or(part)
}

/// Undoes URL encoding. It reads `text` as the name of a form's field, so it stops at `=` or `&`.
pub(crate) fn decoded(text: &str) -> String {
    let (name, _) = form_urlencoded::parse(text.as_bytes()).next().unwrap_or_default();
    name.into_owned()
}
