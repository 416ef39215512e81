//! The dashboard in a real Chromium, with a real server and gateway.

mod acts;
mod browser;
mod budgets;
mod charts;
mod confirmations;
mod decisions;
mod dialogs;
mod doubts;
mod events;
mod expiry;
mod filters;
mod forms;
mod headlines;
mod incidents;
mod ledger;
mod load;
mod looks;
mod night;
mod outages;
mod overview;
mod pictures;
mod proxy;
mod questions;
mod releases;
mod replays;
mod report_links;
mod results;
mod rights;
mod sessions;
mod settlements;
#[path = "../administration/released/clock.rs"]
mod shifted_clock;
mod sign_in;
mod silence;
mod stand;
#[path = "../gateway/programs/client_libraries/tools.rs"]
#[expect(dead_code, reason = "clients in other languages need the rest")]
mod tools;
mod tour;
mod traffic;
mod views;
