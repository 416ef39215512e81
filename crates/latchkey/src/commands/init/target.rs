//! The store that `init` prepares: parses `--store`, and creates that store.

use std::sync::Arc;

use latchkey_state::open::open;
use latchkey_state::{Driver, StoreError, StoreUrl};

use crate::commands::shared::failure::Failure;
use crate::commands::shared::open_store::wait_for_store;
use crate::config::parse_store;

/// The options of a URL that name a file.
pub(super) const FILE_OPTIONS: [&str; 8] =
    ["user_file", "password_file", "ca", "cert", "key", "sslrootcert", "sslcert", "sslkey"];

pub(super) struct Target {
    /// The URL for the settings. Its paths are absolute, so that it works in any folder.
    pub(super) text: String,
    pub(super) url: StoreUrl,
}

impl Target {
    pub(super) fn parse(given: &str) -> Result<Self, Failure> {
        let text = with_absolute_paths(given, &parse_url(given)?.absolute());
        Ok(Self { url: parse_url(&text)?, text })
    }

    /// Creates the store, and returns its random id. The id stands in the store's `StoreStamp`,
    /// which the first check for lost data (`watch`) writes.
    pub(super) async fn create(&self) -> Result<(Arc<Driver>, u64), Failure> {
        self.open_and_stamp().await.map_err(|error| self.failure(&error))
    }

    async fn open_and_stamp(&self) -> Result<(Arc<Driver>, u64), StoreError> {
        let driver = wait_for_store(open(&self.url.clone().patient())).await?;
        if driver.stamps().await?.is_empty() {
            driver.watch().await?;
        }

        let id = driver.stamps().await?.first().map_or(0, |stamp| stamp.id);
        Ok((driver, id))
    }

    pub(super) fn failure(&self, error: &StoreError) -> Failure {
        Failure::Unreachable(format!(
            "Cannot open {}: {}. Correct that, and run the command again.",
            self.url,
            error.reason().trim_end_matches('.')
        ))
    }
}

fn parse_url(text: &str) -> Result<StoreUrl, Failure> {
    parse_store(text).map_err(|why| Failure::Usage(format!("--store: {why}")))
}

/// Rewrites `given` with absolute paths, and keeps its other parts as the user wrote them. `url` is
/// `given` after parsing, with the absolute path of a SQLite file.
///
/// In the folder `/srv`, the option `password_file=db` becomes `password_file=/srv/db`.
fn with_absolute_paths(given: &str, url: &StoreUrl) -> String {
    let (address, query) = given.split_once('?').unwrap_or((given, ""));
    let mut text =
        if url.file().is_some() { format!("sqlite:{}", url.path) } else { address.to_owned() };

    let folder = escaped_current_dir();
    let mut options = Vec::new();
    for option in query.split('&') {
        let Some((name, value)) = option.split_once('=') else { continue };
        if is_relative_file(url, name) {
            options.push(format!("{name}={folder}/{value}"));
        } else {
            options.push(option.to_owned());
        }
    }

    if !options.is_empty() {
        text += &format!("?{}", options.join("&"));
    }
    text
}

/// Whether the option `name` has a relative path. `system` is no path: it stands for the system's
/// certificate authorities.
fn is_relative_file(url: &StoreUrl, name: &str) -> bool {
    FILE_OPTIONS.contains(&name)
        && url.option(name).is_some_and(|path| !path.starts_with('/') && path != "system")
}

/// The current directory, escaped for the value of an option.
fn escaped_current_dir() -> String {
    let folder = std::env::current_dir().unwrap_or_default();
    folder.display().to_string().replace('%', "%25").replace('&', "%26")
}
