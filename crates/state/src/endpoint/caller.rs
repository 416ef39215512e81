//! The peer of a connection: the names in its certificate, and whether it has authenticated.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// The other end of a connection. Each request has it as an extension, in an `Arc`.
#[derive(Debug, Default)]
pub struct Caller {
    names: OnceLock<Vec<String>>,
    is_known: AtomicBool,
}

// === impl Caller ===

impl Caller {
    /// Notes the DNS names and URIs in the caller's certificate, once.
    pub fn identify(&self, names: Vec<String>) {
        self.names.get_or_init(|| names);
    }

    /// The names in the caller's certificate.
    #[must_use]
    pub fn names(&self) -> &[String] {
        self.names.get().map_or(&[], Vec::as_slice)
    }

    /// Notes that a request was authenticated.
    pub fn accept(&self) {
        self.is_known.store(true, Ordering::Relaxed);
    }

    /// Whether any request on this connection was authenticated.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }
}
