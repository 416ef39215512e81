//! The store that `init` prepares.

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
    /// With whole paths, so that it works in any folder.
    pub(super) text: String,
    pub(super) url: StoreUrl,
}

impl Target {
    pub(super) fn parse(given: &str) -> Result<Self, Failure> {
        let parse =
            |text: &str| parse_store(text).map_err(|why| Failure::Usage(format!("--store: {why}")));
        let (url, (place, query)) =
            (parse(given)?.absolute(), given.split_once('?').unwrap_or((given, "")));
        let folder = std::env::current_dir()
            .unwrap_or_default()
            .display()
            .to_string()
            .replace('%', "%25")
            .replace('&', "%26");
        let mut text =
            if url.file().is_some() { format!("sqlite:{}", url.path) } else { place.to_owned() };
        for (index, (name, value)) in
            query.split('&').filter_map(|option| option.split_once('=')).enumerate()
        {
            let is_relative = FILE_OPTIONS.contains(&name)
                && url.option(name).is_some_and(|path| !path.starts_with('/') && path != "system");
            let start = if is_relative { format!("{folder}/") } else { String::new() };
            text += &format!("{}{name}={start}{value}", if index == 0 { '?' } else { '&' });
        }
        Ok(Self { url: parse(&text)?, text })
    }

    /// Creates the store, and returns its random id. The id stands in the store's `StoreStamp`, which the first check for
    /// lost data (`watch`) writes.
    pub(super) async fn create(&self) -> Result<(Arc<Driver>, u64), Failure> {
        let stamped = async {
            let driver = wait_for_store(open(&self.url.clone().patient())).await?;
            if driver.stamps().await?.is_empty() {
                driver.watch().await?;
            }
            let id = driver.stamps().await?.first().map_or(0, |stamp| stamp.id);
            Ok((driver, id))
        };
        stamped.await.map_err(|error| self.failure(&error))
    }

    pub(super) fn failure(&self, error: &StoreError) -> Failure {
        Failure::Unreachable(format!(
            "Cannot open {}: {}. Correct that, and run the command again.",
            self.url,
            error.reason().trim_end_matches('.')
        ))
    }
}
