//! What operators see of requests, and what they do with stuck keys.

mod access_log;
pub(crate) mod decisions;
mod doubts;
mod incidents;
mod previews;
mod results;
mod server_log;
mod settlements;
mod stored_errors;
pub(crate) mod traces;
