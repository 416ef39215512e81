//! Runs the program `latchkey` without a gateway: its server and its commands.

mod home;
pub mod http;
mod output;
mod server;

pub use home::Home;
pub use output::Output;
pub use server::{Ended, Server};
