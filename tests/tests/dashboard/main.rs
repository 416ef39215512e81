//! The dashboard, in a real Chromium, as people use it: on the server that serves it, with keys
//! that a real gateway has claimed.

mod acts;
mod charts;
mod decisions;
mod dialogs;
mod load;
mod looks;
mod outages;
mod pictures;
mod rights;
mod sign_in;
mod stand;
#[path = "../gateway/client_libraries/tools.rs"]
#[expect(dead_code, reason = "clients in other languages need the rest")]
mod tools;
mod traffic;
mod views;
