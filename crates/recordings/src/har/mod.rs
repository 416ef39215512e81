//! Reads a recording in the format HAR, one entry at a time.
//!
//! A first pass finds where each entry is, and when it began. Entries are then read from the file
//! again, so that the whole file and what the filter stores of it are never in memory together.

mod entry;
mod exchange;
mod json;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

use serde::Deserialize;
use serde_json::value::RawValue;

pub use self::exchange::{Exchange, Message};
use self::json::{Bounded, Scalar};

/// The largest recording.
pub const BYTES_MAX: u64 = 256 * 1024 * 1024;
const ENTRIES_MAX: usize = 1_000_000;

/// For how many hosts the last cookies are remembered.
const HOSTS_MAX: usize = 100;

/// The first bytes of a ZIP archive.
const ZIP: &[u8] = b"PK";

/// Earlier times count as unknown. Safari dates the request before a redirect to 1970.
const YEAR_2000_US: u64 = 946_684_800_000_000;

/// What people do if a recording has no cookies.
pub(crate) const SAVE_WITH_COOKIES: &str = "In Chrome and Edge, turn on \"Allow to generate HAR \
    with sensitive data\" in the settings of DevTools, and export the HAR \"with sensitive data\".";

pub(crate) const SAVE_WITH_BODIES: &str = "A browser can drop a response's body when the page \
    changes. Record the purchase with \"Keep log\" in a recent Chrome, or with mitmproxy.";

pub(crate) const SAFARI_LOSES_FORMS: &str =
    "Safari loses redirected forms. Record the purchase with Chrome, Firefox or mitmproxy.";

/// Why a recording cannot be read. No text quotes the file, which has secrets.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum HarError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(
        "the recording is larger than 256 MiB. Clear the browser's network log, and record only \
         the purchase"
    )]
    TooLarge,
    #[error(
        "the file is compressed. Unpack it, or let Playwright record into a file that ends with \
         .har"
    )]
    Compressed,
    #[error(
        "the file ends too early. Save the recording again, and wait until the browser has finished"
    )]
    Truncated,
    #[error(
        "this is no HAR file with up to a million `log.entries` (line {line}, column {column}). \
         Export one in the Network tab of your browser's developer tools"
    )]
    NoHar { line: usize, column: usize },
    #[error(
        "entry {0} is no request with a method, a URL and up to 10,000 headers or fields. Save the \
         recording again"
    )]
    InvalidEntry(usize),
}

trait Source: Read + Seek {}
impl<T: Read + Seek> Source for T {}

/// A recording whose entries have been found.
pub struct Recording {
    source: Box<dyn Source>,
    /// In the order in which the requests began.
    locations: Vec<EntryLocation>,
    pub(crate) is_from_safari: bool,
    /// Whether a request that has been read has a cookie or `Authorization`.
    pub(crate) has_credentials: bool,
    /// Gets the number of entries that have been read, and of all entries.
    pub on_progress: Box<dyn FnMut(usize, usize)>,
}

/// Where an entry is in the source, and when its request began.
struct EntryLocation {
    number: usize,
    bytes: Range<usize>,
    began_us: u64,
}

#[derive(Deserialize)]
struct Har<'a> {
    #[serde(borrow)]
    log: Log<'a>,
}

#[derive(Deserialize)]
struct Log<'a> {
    #[serde(borrow)]
    entries: Bounded<&'a RawValue, ENTRIES_MAX>,
    creator: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Start<'a> {
    #[serde(borrow, default, rename = "startedDateTime")]
    time: Scalar<'a>,
}

impl Recording {
    /// # Errors
    /// If the file is unreadable, too large, or no recording.
    pub fn open(path: &Path) -> Result<Self, HarError> {
        let mut file = File::open(path)?;
        let metadata = file.metadata()?;
        if metadata.len() > BYTES_MAX {
            return Err(HarError::TooLarge);
        }

        let mut bytes = Vec::with_capacity(metadata.len() as usize + 1);
        let length = (&mut file).take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if length as u64 > BYTES_MAX {
            return Err(HarError::TooLarge);
        }

        Self::new(bytes, metadata.is_file().then_some(file))
    }

    /// # Errors
    /// If `bytes` are no recording.
    pub fn from_bytes(bytes: Vec<u8>) -> Result<Self, HarError> {
        Self::new(bytes, None)
    }

    fn new(bytes: Vec<u8>, file: Option<File>) -> Result<Self, HarError> {
        if bytes.starts_with(ZIP) || bytes.starts_with(entry::GZIP) {
            return Err(HarError::Compressed);
        }

        // A byte order mark chooses the encoding. Windows PowerShell writes UTF-16.
        let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
        let is_converted = matches!(text, Cow::Owned(_));
        let Har { log } = serde_json::from_str(&text).map_err(|error| {
            let no_har = HarError::NoHar { line: error.line(), column: error.column() };
            if error.is_eof() { HarError::Truncated } else { no_har }
        })?;

        let is_from_safari =
            log.creator.is_some_and(|name| name.get().contains("WebKit Web Inspector"));
        // A converted text becomes the source itself. Otherwise, skip the byte order mark.
        let offset = if is_converted { 0 } else { bytes.len() - text.len() };
        let locations = find_entries(log, &text, offset)?;

        let source: Box<dyn Source> = match (text, file) {
            (Cow::Owned(text), _) => Box::new(Cursor::new(text)),
            (Cow::Borrowed(_), Some(file)) => Box::new(file),
            (Cow::Borrowed(_), None) => Box::new(Cursor::new(bytes)),
        };
        let on_progress = Box::new(|_, _| ());
        Ok(Self { source, locations, is_from_safari, has_credentials: false, on_progress })
    }

    pub(crate) fn began_us(&self) -> u64 {
        self.locations.first().map_or(YEAR_2000_US, |location| location.began_us)
    }

    /// Gives each request that has left the browser to `take`, in the order in which they began.
    ///
    /// # Errors
    /// If an entry is invalid.
    pub fn each(&mut self, mut take: impl FnMut(Exchange)) -> Result<(), HarError> {
        let mut last_cookies = BTreeMap::new();
        // A request that a service worker has answered waits here, because the next entry can be
        // the worker's own copy of it.
        let mut from_worker: Option<Exchange> = None;

        for (done, location) in self.locations.iter().enumerate() {
            let mut json = vec![0; location.bytes.len()];
            self.source.seek(SeekFrom::Start(location.bytes.start as u64))?;
            self.source.read_exact(&mut json)?;
            let exchange = entry::read(&json, location.number, location.began_us)?;
            drop(json);
            (self.on_progress)(done + 1, self.locations.len());

            let Some(mut exchange) = exchange else { continue };
            complete_cookies(&mut exchange, &mut last_cookies);
            let has = |header| exchange.request.header(header).is_some();
            self.has_credentials |= has("cookie") || has("authorization");

            if let Some(page_request) = from_worker.take()
                && !is_workers_copy(&exchange, &page_request)
            {
                take(page_request);
            }
            if exchange.is_from_worker {
                from_worker = Some(exchange);
            } else {
                take(exchange);
            }
        }

        if let Some(page_request) = from_worker {
            take(page_request);
        }
        Ok(())
    }
}

/// Whether `exchange` is the request by which a service worker has passed on `page_request`.
fn is_workers_copy(exchange: &Exchange, page_request: &Exchange) -> bool {
    !exchange.is_from_worker
        && exchange.method == page_request.method
        && exchange.target == page_request.target
}

/// Some entries have only the headers that the page has set: failed ones, and those that a worker
/// has answered. They get the cookies of their host's last request.
fn complete_cookies(exchange: &mut Exchange, by_host: &mut BTreeMap<String, String>) {
    let is_provisional = exchange.status.is_none() || exchange.is_from_worker;
    match (exchange.request.header("cookie"), by_host.get(&exchange.host)) {
        (Some(cookies), known) if known.is_some() || by_host.len() < HOSTS_MAX => {
            by_host.insert(exchange.host.clone(), cookies.to_owned());
        }
        (None, Some(cookies)) if is_provisional => {
            exchange.request.add_missing("cookie", cookies.clone())
        }
        _ => {}
    }
}

/// `text` begins at `offset` of its source.
fn find_entries(log: Log<'_>, text: &str, offset: usize) -> Result<Vec<EntryLocation>, HarError> {
    let mut locations = Vec::new();
    let mut began_us = 0;
    for (entry, number) in log.entries.0.into_iter().map(RawValue::get).zip(1..) {
        let start: Start<'_> =
            serde_json::from_str(entry).map_err(|_| HarError::InvalidEntry(number))?;
        // An entry without a time stays behind the one before it.
        began_us = time_us(&start.time.text()).unwrap_or(began_us);
        let first = offset + entry.as_ptr().addr() - text.as_ptr().addr();
        locations.push(EntryLocation { number, bytes: first..first + entry.len(), began_us });
    }
    locations.sort_by_key(|location| location.began_us);

    // Entries before the first known time get that time.
    let mut times_us = locations.iter().map(|location| location.began_us);
    let first_us = times_us.find(|us| *us > 0).unwrap_or(YEAR_2000_US);
    for location in &mut locations {
        location.began_us = location.began_us.max(first_us);
    }
    Ok(locations)
}

fn time_us(text: &str) -> Option<u64> {
    let time: jiff::Timestamp = text.parse().or_else(|_| format!("{text}Z").parse()).ok()?;
    u64::try_from(time.as_microsecond()).ok().filter(|us| *us >= YEAR_2000_US)
}
