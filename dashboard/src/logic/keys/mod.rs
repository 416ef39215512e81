//! The view logic of the key pages.

pub mod commands;
pub mod doubts;
pub mod export;
pub mod groups;
pub mod headline;
pub mod questions;
pub mod remedies;
pub mod results;
pub mod selection;
pub mod tool_links;
