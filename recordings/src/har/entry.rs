//! Turns an entry of a HAR file (a browser's network log) into the request and response that a gateway would have seen.
//!
//! The exporters differ. Their sources are `Log.ts` in Chromium's developer tools, `har-builder.js` in Firefox,
//! `HARBuilder.js` in Safari, `harTracer.ts` in Playwright, and `savehar.py` in mitmproxy.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde::Deserialize;

use super::HarError;
use super::json::{Bounded, Scalar};

pub(super) const GZIP: &[u8] = b"\x1f\x8b";

/// Envoy keeps these from filters, or they no longer describe the body that was recorded.
const FRAMING: [&str; 5] =
    ["host", "connection", "keep-alive", "transfer-encoding", "content-length"];

/// Parts of the content types of pictures, scripts and other files that a page loads.
const ASSETS: [&str; 7] = ["image/", "font", "video/", "audio/", "text/css", "wasm", "manifest"];

/// Such files fill most of a recording. A small one is read, because a rule may guard it.
const ASSET_BYTES_MAX: usize = 32 * 1024;

/// A request, and what the browser got for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exchange {
    /// The entry's place in the file, from 1.
    pub number: usize,
    /// When the request began, in µs since 1970.
    pub began_us: u64,
    /// How long the browser waited for the response's first byte.
    pub duration_us: u64,
    /// In upper case.
    pub method: String,
    /// `http` or `https`.
    pub scheme: String,
    /// With its port, if the URL has one.
    pub host: String,
    /// The path with its query.
    pub target: String,
    /// What the browser sent.
    pub request: Message,
    /// `None` if the request failed or was cancelled.
    pub status: Option<u16>,
    /// Firefox loses the status of a response that comes just before the page changes.
    pub is_status_assumed: bool,
    /// Whether a service worker has answered the page. The worker's own request can be the next entry.
    pub is_from_worker: bool,
    /// What the browser got. The body of a large picture or script is not read.
    pub response: Message,
}

/// The headers and the body of a request or a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// Names are in lower case. There are no pseudo-headers.
    pub headers: Vec<(String, String)>,
    /// `None` if the message had a body that the recording lacks.
    pub body: Option<Vec<u8>>,
    /// Whether a request's body is shorter than its `Content-Length`. Browsers leave out files, and cut long bodies.
    pub is_cut: bool,
}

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

/// `None` if no gateway would have seen the request, as with a `data:` URL or a page from the browser's cache.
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
    let Some([scheme, host, target]) = split_url(&entry.request.url.text()) else {
        return Ok(None);
    };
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
        request: entry.request.head("cookie"),
        status: u16::try_from(raw_response.status.number())
            .ok()
            .filter(|status| (200..600).contains(status)),
        is_status_assumed: false,
        is_from_worker: raw_response.via_worker.text() == "true"
            || entry.fetch_type.text() == "Service Worker",
        response: raw_response.head("set-cookie"),
    };
    let is_redirect = exchange.response.header("location").is_some();
    let has_text =
        || raw_response.content.as_ref().is_some_and(|body| !body.text.text().is_empty());
    if raw_response.status.text() == "0"
        && !raw_response.error.is_present()
        && !raw_response.headers.0.is_empty()
        && (is_redirect || has_text())
    {
        (exchange.status, exchange.is_status_assumed) =
            (Some(if is_redirect { 302 } else { 200 }), true);
    }
    let is_cached = matches!(entry.from_cache.text().as_str(), "memory" | "disk")
        || entry.fetch_type.text().ends_with("Cache");
    // Chromium lists its own switch to HTTPS as a redirect.
    if is_cached
        || exchange.response.header("non-authoritative-reason").is_some()
        || exchange.method == "CONNECT"
    {
        return Ok(None);
    }
    let length = exchange.request.header("content-length").and_then(|length| length.parse().ok());
    entry.request.add_body(&mut exchange.request);
    if let Some(length) = length {
        exchange.request.compare_with(length);
    }
    if json.len() <= ASSET_BYTES_MAX || !exchange.is_asset() {
        raw_response.add_body(&mut exchange.response);
    }
    Ok(Some(exchange))
}

/// The scheme, the host without a password, and the path with its query.
fn split_url(url: &str) -> Option<[String; 3]> {
    let (scheme, rest) = url.split('#').next()?.split_once("://")?;
    let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let (scheme, host) =
        (scheme.to_ascii_lowercase(), authority.rsplit('@').next()?.to_ascii_lowercase());
    let slash = if target.starts_with('/') { "" } else { "/" };
    matches!(scheme.as_str(), "http" | "https").then(|| [scheme, host, format!("{slash}{target}")])
}

impl RawMessage<'_> {
    /// Members such as `cookies` and `mimeType` repeat headers, and count only if those are missing.
    fn head(&self, cookie_header: &str) -> Message {
        let mut message = Message::default();
        for header in &self.headers.0 {
            let (name, lines) = (header.name.text().to_ascii_lowercase(), header.value.text());
            // Firefox appends the headers of a form's parts to those of the request.
            let is_of_part = name == "content-disposition"
                || name == "content-type" && message.header(&name).is_some();
            if !name.starts_with(':') && !is_of_part {
                message.headers.extend(
                    lines.splitn(100, '\n').map(|line| (name.clone(), line.trim().to_owned())),
                );
            }
        }
        let lines = message.headers.extract_if(.., |(name, _)| name == cookie_header);
        let mut cookies: Vec<_> = lines.map(|(_, line)| line).collect();
        // Safari joins all `Set-Cookie` with commas, which dates have too.
        if cookies.is_empty()
            || cookie_header == "set-cookie" && cookies.len() < self.cookies.0.len()
        {
            let line = |pair: &RawPair<'_>| format!("{}={}", pair.name.text(), pair.value.text());
            cookies = self.cookies.0.iter().map(line).collect();
        }
        if cookie_header == "cookie" {
            message.add_missing("cookie", cookies.join("; "));
        } else {
            message.headers.extend(cookies.into_iter().map(|line| (cookie_header.into(), line)));
        }
        message.add_missing("location", self.redirect_url.text());
        let media_type = self.content.as_ref().map(|body| body.mime_type.text());
        let media_type = media_type.filter(|text| text.contains('/'));
        message.add_missing("content-type", media_type.unwrap_or_default());
        message
    }

    fn add_body(&self, message: &mut Message) {
        let empty = RawBody::default();
        let raw = self.content.as_ref().unwrap_or(&empty);
        let has_length = match message.header("content-length") {
            Some(length) => length != "0",
            None => {
                raw.size.number().max(self.body_size.number()) > 0
                    || ["json", "form"].iter().any(|kind| message.content_type().contains(kind))
            }
        };
        let is_base64 = raw.encoding.text().eq_ignore_ascii_case("base64");
        message.body = match raw.text.bytes() {
            Some(text) if !text.is_empty() && is_base64 => from_base64(text),
            Some(text) if !text.is_empty() => Some(text),
            _ if !raw.params.0.is_empty() => Some(form(&raw.params.0, message)),
            None if raw.text.is_present() => None,
            Some(_) | None => (!has_length).then(Vec::new),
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

/// The body of a form of which the recording has only the fields.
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
    let part = |field: &RawPair<'_>| {
        let file = if field.file_name.is_present() { "; filename=\"file\"" } else { "" };
        let (name, value) = (field.name.text(), field.value.text());
        format!(
            "--recorded\r\nContent-Disposition: form-data; name=\"{name}\"{file}\r\n\r\n{value}\r\n"
        )
    };
    (fields.iter().map(part).collect::<String>() + "--recorded--\r\n").into_bytes()
}

impl Exchange {
    pub(crate) fn path_and_query(&self) -> (&str, &str) {
        self.target.split_once('?').unwrap_or((&self.target, ""))
    }

    /// Whether the browser itself has sent the request, for a page's file or as a preflight.
    pub(crate) fn is_asset(&self) -> bool {
        let content_type = self.response.content_type();
        let (path, query) = self.path_and_query();
        let purpose = self.request.header("sec-fetch-dest");
        // A call can end in `.js`, or return JavaScript, as with JSONP.
        let is_script = path.strip_suffix(".js").is_some() && !content_type.contains("json")
            || content_type.contains("javascript") && query.is_empty();
        let is_file = matches!(purpose, Some("image" | "style" | "font"))
            || [".css", ".map", ".ico", ".woff2"].iter().any(|end| path.ends_with(end))
            || ASSETS.iter().any(|kind| content_type.contains(kind))
            || is_script && purpose != Some("empty") && !query.contains("callback=");
        self.method == "OPTIONS" || (self.method == "GET" && is_file)
    }

    /// Whether the request seems to do more than fetch a page. The others are listed too, but rarely fail a rule.
    pub(crate) fn is_action(&self) -> bool {
        let is_fetch = self.is_page() || matches!(self.status, None | Some(304 | 404));
        self.method != "HEAD" && !(self.method == "GET" && is_fetch)
    }

    pub(crate) fn is_page(&self) -> bool {
        self.method == "GET"
            && self.status == Some(200)
            && self.response.content_type().contains("html")
    }
}

impl Message {
    /// The first value of the header `name`.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    /// Firefox and mitmproxy write a binary body as Latin-1, which only its `length` shows.
    fn compare_with(&mut self, length: usize) {
        let text = String::from_utf8_lossy(self.bytes());
        if self.bytes().len() > length
            && text.chars().count() == length
            && let Ok(bytes) = text.chars().map(u8::try_from).collect()
        {
            self.body = Some(bytes);
        }
        self.is_cut = self.bytes().len() < length;
    }

    pub(crate) fn content_type(&self) -> String {
        self.header("content-type").unwrap_or_default().to_ascii_lowercase()
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        self.body.as_deref().unwrap_or_default()
    }

    pub(crate) fn add_missing(&mut self, name: &str, value: String) {
        if !value.is_empty() && self.header(name).is_none() {
            self.headers.push((name.to_owned(), value));
        }
    }
}
