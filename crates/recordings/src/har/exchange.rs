//! A recorded request and its response, as a gateway would have seen them.

/// Parts of the content types of pictures, scripts and other files that a page loads.
const ASSETS: [&str; 7] = ["image/", "font", "video/", "audio/", "text/css", "wasm", "manifest"];

/// A request, and what the browser got for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exchange {
    /// The entry's position in the file, from 1.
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
    /// Whether a service worker has answered the page. The worker's own request can be the next
    /// entry.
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
    /// Whether a request's body is shorter than its `Content-Length`. Browsers leave out files, and
    /// cut long bodies.
    pub is_cut: bool,
}

impl Exchange {
    pub(crate) fn path_and_query(&self) -> (&str, &str) {
        self.target.split_once('?').unwrap_or((&self.target, ""))
    }

    /// Whether the browser itself has sent the request, for a page's file or as a preflight.
    pub(crate) fn is_asset(&self) -> bool {
        self.method == "OPTIONS" || (self.method == "GET" && self.is_for_file())
    }

    /// Whether the request is for a picture, a style sheet, a script or the like.
    fn is_for_file(&self) -> bool {
        let content_type = self.response.content_type();
        let (path, query) = self.path_and_query();
        let purpose = self.request.header("sec-fetch-dest");

        let has_file_purpose = matches!(purpose, Some("image" | "style" | "font"));
        let has_file_name =
            [".css", ".map", ".ico", ".woff2"].iter().any(|end| path.ends_with(end));
        let has_file_type = ASSETS.iter().any(|kind| content_type.contains(kind));
        if has_file_purpose || has_file_name || has_file_type {
            return true;
        }

        // An API call can end in `.js` too, or return JavaScript, as with JSONP.
        // `Sec-Fetch-Dest: empty` marks a script's own call, as with `fetch`.
        let is_api_call = purpose == Some("empty") || query.contains("callback=");
        let has_script_name = path.strip_suffix(".js").is_some() && !content_type.contains("json");
        let has_script_type = content_type.contains("javascript") && query.is_empty();
        !is_api_call && (has_script_name || has_script_type)
    }

    /// Whether the request seems to do more than fetch a page, and so may be a payment. A `GET`
    /// counts too, unless it got an HTML page, a 304, a 404 or no response.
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

    /// Compares the body with `length`, its `Content-Length`: repairs its encoding, and sets
    /// `is_cut`.
    ///
    /// Firefox and mitmproxy write each byte of a binary body as one Latin-1 character. The sign of
    /// that is a body with too many bytes, but exactly `length` characters.
    pub(super) fn repair_and_mark_if_cut(&mut self, length: usize) {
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
