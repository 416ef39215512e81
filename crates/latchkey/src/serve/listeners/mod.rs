//! The server's listeners and their connections. They serve any routes, and know neither the store
//! nor the tasks.

pub(super) mod certificate;
mod connection;
mod connections;
mod http2;
mod kind;
mod limits;
mod listener;
mod served;
mod unauthenticated;

pub(super) use connections::Connections;
pub(super) use kind::ListenerKind;
pub(super) use limits::{Limits, allow_many_files};
pub(super) use listener::{Listener, Socket};
pub(super) use served::stopped;
