//! Turns an entry of a HAR file (a browser's network log) into the request and response that a
//! gateway would have seen.
//!
//! The exporters differ. Their sources are `Log.ts` in Chromium's developer tools, `har-builder.js`
//! in Firefox, `HARBuilder.js` in Safari, `harTracer.ts` in Playwright, and `savehar.py` in
//! mitmproxy.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::Deserialize;

use super::json::{Bounded, Scalar};
use super::{Exchange, HarError, Message};

/// The first bytes of gzip data.
pub(super) const GZIP: &[u8] = b"\x1f\x8b";

/// Envoy keeps these from filters, or they no longer describe the body that was recorded.
const FRAMING: [&str; 5] =
    ["host", "connection", "keep-alive", "transfer-encoding", "content-length"];

/// Pictures, scripts and other assets fill most of a recording. A small one is read, because a
/// rule may guard it.
const ASSET_BYTES_MAX: usize = 32 * 1024;

/// Each line of a recorded header's value becomes a header of its own, up to this many.
const LINES_PER_HEADER_MAX: usize = 100;

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a")]
struct RawEntry<'a> {
    time: Scalar<'a>,
    timings: Option<RawTimings<'a>>,
    request: RawMessage<'a>,
    response: Option<RawMessage<'a>>,
    #[serde(rename = "_fromCache")]
    from_cache: Scalar<'a>,
    #[serde(rename = "_fetchType")]
    fetch_type: Scalar<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a")]
struct RawTimings<'a> {
    receive: Scalar<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a", rename_all = "camelCase")]
struct RawMessage<'a> {
    method: Scalar<'a>,
    url: Scalar<'a>,
    status: Scalar<'a>,
    headers: Bounded<RawPair<'a>>,
    cookies: Bounded<RawPair<'a>>,
    #[serde(rename = "redirectURL")]
    redirect_url: Scalar<'a>,
    #[serde(alias = "postData")]
    content: Option<RawBody<'a>>,
    body_size: Scalar<'a>,
    #[serde(rename = "_error")]
    error: Scalar<'a>,
    #[serde(rename = "_fetchedViaServiceWorker")]
    via_worker: Scalar<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a", rename_all = "camelCase")]
struct RawBody<'a> {
    mime_type: Scalar<'a>,
    size: Scalar<'a>,
    text: Scalar<'a>,
    #[serde(alias = "_encoding")]
    encoding: Scalar<'a>,
    params: Bounded<RawPair<'a>>,
}

#[derive(Default, Deserialize)]
#[serde(default, bound = "'de: 'a", rename_all = "camelCase")]
struct RawPair<'a> {
    name: Scalar<'a>,
    value: Scalar<'a>,
    file_name: Scalar<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Request,
    Response,
}

/// Parses the entry at position `number` of the file. `None` if no gateway would have seen the
/// request, as with a `data:` URL or a page from the browser's cache.
pub(super) fn read(
    json: &[u8],
    number: usize,
    began_us: u64,
) -> Result<Option<Exchange>, HarError> {
    let entry: RawEntry<'_> =
        serde_json::from_slice(json).map_err(|_| HarError::InvalidEntry(number))?;
    let method = entry.request.method.text().to_ascii_uppercase();
    if !entry.request.url.is_present() || !entry.request.method.is_present() {
        return Err(HarError::InvalidEntry(number));
    }
    let Some(Url { scheme, host, target }) = split_url(&entry.request.url.text()) else {
        return Ok(None);
    };

    let is_cached = entry.is_from_cache();
    let raw_response = entry.response.unwrap_or_default();
    let receive_ms = entry.timings.unwrap_or_default().receive.number();
    let mut exchange = Exchange {
        number,
        began_us,
        duration_us: entry.time.number().saturating_sub(receive_ms).saturating_mul(1_000),
        method,
        scheme,
        host,
        target,
        request: entry.request.head(Direction::Request),
        status: raw_response.final_status(),
        is_status_assumed: false,
        is_from_worker: raw_response.via_worker.text() == "true"
            || entry.fetch_type.text() == "Service Worker",
        response: raw_response.head(Direction::Response),
    };
    if let Some(status) = raw_response.assumed_status(&exchange.response) {
        exchange.status = Some(status);
        exchange.is_status_assumed = true;
    }

    // Chromium lists its own switch to HTTPS as a redirect.
    let is_internal_redirect = exchange.response.header("non-authoritative-reason").is_some();
    if is_cached || is_internal_redirect || exchange.method == "CONNECT" {
        return Ok(None);
    }

    let length = exchange.request.header("content-length").and_then(|length| length.parse().ok());
    entry.request.add_body(&mut exchange.request);
    if let Some(length) = length {
        exchange.request.repair_and_mark_if_cut(length);
    }
    if json.len() <= ASSET_BYTES_MAX || !exchange.is_asset() {
        raw_response.add_body(&mut exchange.response);
    }

    Ok(Some(exchange))
}

struct Url {
    scheme: String,
    /// Without a password.
    host: String,
    /// The path with its query.
    target: String,
}

/// `None` unless the scheme is `http` or `https`.
fn split_url(url: &str) -> Option<Url> {
    let (scheme, rest) = url.split('#').next()?.split_once("://")?;
    let scheme = scheme.to_ascii_lowercase();
    if !matches!(scheme.as_str(), "http" | "https") {
        return None;
    }

    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let host = authority.rsplit('@').next()?.to_ascii_lowercase();
    let slash = if target.starts_with('/') { "" } else { "/" };
    Some(Url { scheme, host, target: format!("{slash}{target}") })
}

impl RawEntry<'_> {
    fn is_from_cache(&self) -> bool {
        matches!(self.from_cache.text().as_str(), "memory" | "disk")
            || self.fetch_type.text().ends_with("Cache")
    }
}

impl RawMessage<'_> {
    fn final_status(&self) -> Option<u16> {
        let status = u16::try_from(self.status.number()).ok()?;
        (200..600).contains(&status).then_some(status)
    }

    /// The likely status of a response that has arrived, but whose status the browser has lost.
    fn assumed_status(&self, head: &Message) -> Option<u16> {
        let is_status_lost =
            self.status.text() == "0" && !self.error.is_present() && !self.headers.0.is_empty();
        if !is_status_lost {
            return None;
        }
        if head.header("location").is_some() {
            return Some(302);
        }

        let has_text = self.content.as_ref().is_some_and(|body| !body.text.text().is_empty());
        has_text.then_some(200)
    }

    /// The message's headers, without a body.
    ///
    /// HAR's members `cookies`, `redirectURL` and `mimeType` repeat headers, and fill in for
    /// missing ones.
    fn head(&self, direction: Direction) -> Message {
        let mut message = self.recorded_headers();
        self.normalize_cookies(&mut message, direction);
        message.add_missing("location", self.redirect_url.text());

        let media_type = self.content.as_ref().map(|body| body.mime_type.text());
        if let Some(media_type) = media_type
            && media_type.contains('/')
        {
            message.add_missing("content-type", media_type);
        }
        message
    }

    fn recorded_headers(&self) -> Message {
        let mut message = Message::default();
        for header in &self.headers.0 {
            let name = header.name.text().to_ascii_lowercase();
            let lines = header.value.text();
            // Firefox appends the headers of a form's parts to those of the request.
            let is_of_part = name == "content-disposition"
                || (name == "content-type" && message.header(&name).is_some());
            if !name.starts_with(':') && !is_of_part {
                message.headers.extend(
                    lines
                        .splitn(LINES_PER_HEADER_MAX, '\n')
                        .map(|line| (name.clone(), line.trim().to_owned())),
                );
            }
        }
        message
    }

    /// Gives a request one `cookie` header, and a response one `set-cookie` for each cookie.
    fn normalize_cookies(&self, message: &mut Message, direction: Direction) {
        let cookie_header = match direction {
            Direction::Request => "cookie",
            Direction::Response => "set-cookie",
        };
        let lines = message.headers.extract_if(.., |(name, _)| name == cookie_header);
        let mut cookies: Vec<_> = lines.map(|(_, line)| line).collect();

        // Safari joins all `Set-Cookie` lines with commas, and they cannot be split again, because
        // dates have commas too.
        let are_joined = direction == Direction::Response && cookies.len() < self.cookies.0.len();
        if cookies.is_empty() || are_joined {
            let line = |pair: &RawPair<'_>| format!("{}={}", pair.name.text(), pair.value.text());
            cookies = self.cookies.0.iter().map(line).collect();
        }

        if direction == Direction::Request {
            message.add_missing(cookie_header, cookies.join("; "));
        } else {
            message.headers.extend(cookies.into_iter().map(|line| (cookie_header.into(), line)));
        }
    }

    /// Whether the real message had a body, whatever the recording has kept of it.
    fn expects_body(&self, raw: &RawBody<'_>, head: &Message) -> bool {
        if let Some(length) = head.header("content-length") {
            return length != "0";
        }

        let size = raw.size.number().max(self.body_size.number());
        size > 0 || ["json", "form"].iter().any(|kind| head.content_type().contains(kind))
    }

    /// Sets the body of `message`, and removes the headers that no longer describe it.
    fn add_body(&self, message: &mut Message) {
        let empty = RawBody::default();
        let raw = self.content.as_ref().unwrap_or(&empty);
        let expects_body = self.expects_body(raw, message);

        let is_base64 = raw.encoding.text().eq_ignore_ascii_case("base64");
        // `None` means that there was a body, which the recording lacks: its text is unreadable, or
        // is empty although we expect a body.
        message.body = match raw.text.bytes() {
            Some(text) if !text.is_empty() && is_base64 => from_base64(text),
            Some(text) if !text.is_empty() => Some(text),
            _ if !raw.params.0.is_empty() => Some(form(&raw.params.0, message)),
            None if raw.text.is_present() => None,
            _ if expects_body => None,
            _ => Some(Vec::new()),
        };

        // Exporters decompress a body, and keep its header.
        let is_compressed = message.bytes().starts_with(GZIP);
        message.headers.retain(|(name, _)| {
            !FRAMING.contains(&name.as_str()) && (is_compressed || name != "content-encoding")
        });
    }
}

fn from_base64(mut text: Vec<u8>) -> Option<Vec<u8>> {
    text.retain(|byte| !byte.is_ascii_whitespace() && *byte != b'=');
    STANDARD_NO_PAD.decode(text).ok()
}

/// Rebuilds the body of a form of which the recording has only the fields. For a multipart form, it
/// also sets the new boundary in the `content-type` of `message`.
fn form(fields: &[RawPair<'_>], message: &mut Message) -> Vec<u8> {
    if !message.content_type().starts_with("multipart/") {
        let pairs = fields.iter().map(|field| (field.name.text(), field.value.text()));
        return form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs)
            .finish()
            .into_bytes();
    }

    message.headers.retain(|(name, _)| name != "content-type");
    message.add_missing("content-type", "multipart/form-data; boundary=recorded".to_owned());

    let parts: String = fields.iter().map(multipart_part).collect();
    (parts + "--recorded--\r\n").into_bytes()
}

fn multipart_part(field: &RawPair<'_>) -> String {
    let file = if field.file_name.is_present() { "; filename=\"file\"" } else { "" };
    let name = field.name.text();
    let value = field.value.text();
    format!(
        "--recorded\r\nContent-Disposition: form-data; name=\"{name}\"{file}\r\n\r\n{value}\r\n"
    )
}
