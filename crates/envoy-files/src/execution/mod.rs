//! What happens to a request that the filter sends itself, and not through the client's route.
//!
//! Such an execution has the request's headers and body. It lacks all else that the first listener
//! knows: the connection, metadata and filter state. `checks/` reports what depends on these, and
//! `into/` makes up for it.

mod commands;
mod fields;
pub(crate) mod filters;
mod headers;

pub(crate) use commands::{Command, Source, commands, commands_within, replace_commands};
pub(crate) use fields::{
    Role, change_by_connection, condition_on_connection, first_effect, first_listener_conditions,
    hashes_by_address, messages,
};
pub(crate) use headers::{Edit, HeaderChange, Side, formats, header_changes, levels};
