//! `latchkey check`: whether the service's responses reach clients whole.

pub(super) mod cors;
pub(super) mod frames;
pub(super) mod header_case;
pub(super) mod losses;
