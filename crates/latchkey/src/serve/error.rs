//! Errors of the server.

use std::net::SocketAddr;

use crate::config::ConfigError;
use crate::store::OpenError;

/// Why the server failed.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(#[from] ConfigError),
    /// The runtime does not start.
    #[error("cannot start the runtime: {0}")]
    Runtime(std::io::Error),
    /// An address is unavailable.
    #[error("{field}: cannot listen on {address}: {why}. {remedy}")]
    Listen {
        /// The setting with the address.
        field: &'static str,
        /// The address.
        address: SocketAddr,
        /// What is wrong.
        why: std::io::Error,
        /// What to do.
        remedy: String,
    },
    /// The store cannot be opened.
    #[error("{0}")]
    Store(#[from] OpenError),
    /// The store has moved while this server was paused or cut off.
    #[error("the store has moved to {0}. Start this server with that store.")]
    Moved(String),
    /// The admin API has no token and listens on more than loopback.
    #[error(
        "admin_listen: other machines can reach {address}, and there is no token. Create one with \
         `latchkey token create`, or listen on 127.0.0.1."
    )]
    AdminOpen {
        /// The address.
        address: SocketAddr,
    },
    /// A background task ended, which is a bug.
    #[error("a background task has ended: {0}")]
    TaskEnded(String),
}
