//! The code that people copy from the manual, in its own language and through a real gateway.

mod clients;
mod command_line;
mod production;
mod purchases;
mod recipes;
mod services;
#[path = "../gateway/programs/client_libraries/tools.rs"]
#[expect(dead_code, reason = "other tests need the rest")]
mod tools;
