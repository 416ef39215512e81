//! `latchkey check --requests`: what a rule does to a purchase that a browser has recorded.
//!
//! The filter's own code and the server's driver decide what each request gets. This crate only
//! feeds them, and judges their results. It sends nothing.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job |
//! |---|---|
//! | [`har`] | Reads a recording's requests and responses. |
//! | `parts`, `secrets`, `gateway` | List a message's parts, keep credentials out of the output, and run the filter in memory. |
//! | `call`, `names`, `response_kind` | Take a request apart, name it for people, and tell a decline's response from a receipt. |
//! | `steps`, [`survey`] | Play a recording under rules, or list its calls for somebody who has no rule yet. |
//! | [`verdict`] | Judges the steps, and prints them. |

#![forbid(unsafe_code)]

mod call;
mod gateway;
pub mod har;
mod names;
mod parts;
mod response_kind;
mod secrets;
mod steps;
pub mod survey;
#[cfg(test)]
mod tests;
pub mod verdict;

pub use gateway::{MemoryServer, Route, Rules, at_once};
