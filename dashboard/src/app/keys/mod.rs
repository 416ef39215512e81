//! The list of keys, the page of one key, and the dialogs that find and change keys.

pub(crate) mod actions;
pub(crate) mod doubts;
pub(crate) mod find;
pub(crate) mod list;
pub(crate) mod page;
