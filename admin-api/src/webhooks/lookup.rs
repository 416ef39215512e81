//! The setting `lookup`: where a service's own API lists the records that requests have made, and
//! which of them count as done.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use axum::http::{HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::Value;

use super::url_template::{Slot, UrlTemplate};

/// A lookup's file. A field is a path with dots, such as `owner.id`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    url: String,
    credential_file: Option<PathBuf>,
    credential_header: Option<String>,
    records: Option<String>,
    label: Option<String>,
    upstream_key: Option<String>,
    client: Option<String>,
    realm: Option<String>,
    created: String,
    done: BTreeMap<String, Value>,
}

/// How to find the record of a key's request in a service's API.
#[derive(Clone)]
pub struct Lookup {
    pub(crate) url: UrlTemplate,
    /// The header, and the file with its value.
    credential: Option<(HeaderName, PathBuf)>,
    /// The answer's field with the records. `None` for the whole answer.
    pub(crate) records: Option<String>,
    /// The fields that must repeat what the key has.
    pub(crate) names: Vec<(Slot, String)>,
    /// What the rule puts before its clients' names.
    pub(crate) realm: Option<String>,
    pub(crate) created: String,
    /// The value, or the list of values, that each of these fields has in a finished record.
    pub(crate) done: BTreeMap<String, Value>,
}

impl std::fmt::Debug for Lookup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Lookup({:?})", self.url.address)
    }
}

impl Lookup {
    /// Reads a lookup's file, and its credential.
    ///
    /// # Errors
    /// What is wrong with either.
    pub fn read(path: &Path) -> Result<Self, String> {
        let invalid = |why: String| {
            format!("{}: {why}. See docs/asking.md#look-up-stuck-keys.", path.display())
        };
        let text = std::fs::read_to_string(path).map_err(|error| invalid(error.to_string()))?;
        let folder = path.parent().unwrap_or(path);

        let lookup = Self::parse(text.trim_start_matches('\u{feff}'), folder).map_err(invalid)?;
        lookup.credential().map_err(invalid)?;
        Ok(lookup)
    }

    /// A relative `credential_file` is in `folder`.
    pub(crate) fn parse(json: &str, folder: &Path) -> Result<Self, String> {
        let written: Written = serde_json::from_str(json).map_err(|error| error.to_string())?;
        let url = UrlTemplate::parse(&written.url).map_err(|why| format!("`url`: {why}"))?;

        let is_complete = match (url.has(Slot::Label), url.has(Slot::UpstreamKey)) {
            (true, false) => written.label.is_some() && written.client.is_some(),
            // An API may ignore a filter that it does not know, but not a part of its path.
            (false, true) => written.upstream_key.is_some() || url.names_one_record(),
            _ => return Err("`url` needs either {label} or {upstream_key}".to_owned()),
        };
        if !is_complete {
            return Err(
                "name the record's fields that show whose it is: `label` and `client` for a \
                        {label}, or `upstream_key` for an {upstream_key} in the query"
                    .to_owned(),
            );
        }

        let header = written.credential_header.as_deref().unwrap_or("authorization");
        let header = header.parse().map_err(|_| "`credential_header` is no header's name")?;
        let names = [
            (Slot::Label, written.label),
            (Slot::UpstreamKey, written.upstream_key),
            (Slot::Client, written.client),
        ];
        Ok(Self {
            url,
            credential: written.credential_file.map(|file| (header, folder.join(file))),
            records: written.records,
            names: names.into_iter().filter_map(|(slot, field)| Some((slot, field?))).collect(),
            realm: written.realm,
            created: written.created,
            done: written.done,
        })
    }

    /// The URL without any key's texts. Show only its host.
    #[must_use]
    pub fn address(&self) -> &str {
        self.url.address.expose()
    }

    /// Reads the credential's file, which another program may renew at any time.
    pub(crate) fn credential(&self) -> Result<Option<(HeaderName, HeaderValue)>, String> {
        let Some((header, file)) = &self.credential else { return Ok(None) };
        let cannot_read = |why: &str| format!("cannot read {}: {why}", file.display());

        let text =
            std::fs::read_to_string(file).map_err(|error| cannot_read(&error.to_string()))?;
        let value = HeaderValue::from_str(text.trim_start_matches('\u{feff}').trim());
        let value = value.ok().filter(|value| !value.is_empty());
        let value =
            value.ok_or_else(|| cannot_read("it must have one line, the header's value"))?;
        Ok(Some((header.clone(), value)))
    }
}
