//! Which requests are the same: their client, their key and their fingerprint.

pub(crate) mod certificates;
pub(crate) mod clients;
mod fingerprints;
mod free_keys;
mod identity;
mod key_places;
mod key_values;
pub(crate) mod rotation;
mod upstream_keys;
mod varying_retries;
