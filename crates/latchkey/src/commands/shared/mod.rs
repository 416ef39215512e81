//! What several commands share. Nothing here depends on a specific command.

pub(crate) mod address;
pub(crate) mod arguments;
pub(crate) mod certificates;
pub(crate) mod csv;
pub(crate) mod failure;
mod find_up;
pub(crate) mod former_store;
pub(crate) mod http;
pub(crate) mod open_store;
pub(crate) mod previewed;
pub(crate) mod replace;
pub(crate) mod response;
pub(crate) mod since;
pub(crate) mod table;
pub(crate) mod terminal;
pub(crate) mod watch;
