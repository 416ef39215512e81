//! What a visitor reads first works: the README's commands, and the addresses on all pages.

mod addresses;
mod conformance;
mod first_screen;
mod inventory;
mod last_release;
mod nothing_left;
mod pages;
mod snippets;
