//! What a rule reads from a request, and does to the request and its response.

pub mod age;
pub mod context;
pub mod cookies;
pub mod cors;
pub mod find_key;
pub mod headers;
pub mod key_echo;
pub mod login;
pub mod misses;
mod old_keys;
pub mod recipient;
pub mod redirect;
pub mod replay;
