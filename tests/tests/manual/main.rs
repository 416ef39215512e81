//! What a visitor reads first works: the README's commands, and the addresses on all pages.

mod addresses;
mod first_screen;
