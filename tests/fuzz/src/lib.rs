//! Fuzz targets for untrusted input.
//!
//! Each module has one `run`, which reads an input's bytes as it needs them and panics where a
//! property does not hold: [`key`] reads a request's key, [`fingerprint`] compares requests,
//! [`parts`] tries paths and conditions, [`config`] reads configurations, [`recording`] reads HAR files,
//! and [`filter`] drives the filter through a model of Envoy,
//! whose rules it must never break.
//!
//! `cargo xtask fuzz` searches for inputs with coverage as its guide and keeps what reaches new
//! code in `corpus/`; the test `corpus` runs these and thousands that are made from them.

mod bytes;
pub mod config;
pub mod envoy;
pub mod filter;
pub mod fingerprint;
pub mod key;
pub mod parts;
pub mod recording;

/// A property that takes any bytes.
pub type Target = fn(&[u8]);

/// All of them, by name.
pub const TARGETS: [(&str, Target); 6] = [
    ("recording", recording::run),
    ("parts", parts::run),
    ("key", key::run),
    ("fingerprint", fingerprint::run),
    ("config", config::run),
    ("filter", filter::run),
];
