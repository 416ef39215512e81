//! The list of keys, the page of one key, and the dialogs that find and change keys.

pub(crate) mod actions;
mod ask_again;
pub(crate) mod doubts;
pub(crate) mod find;
mod groups;
pub(crate) mod list;
pub(crate) mod page;
