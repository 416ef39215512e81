//! `latchkey envoy-config --into`: adds Latchkey to the Envoy configuration of a user.
//!
//! Latchkey becomes the last filter before the router. So each of the user's filters sees the
//! request and the response once, on the client's own stream, and none is copied. What is left is
//! the work of the router. For that, the filter calls an internal listener that shares the user's
//! routes (`inner/`). If a route changes nothing, a rule can ask to call its cluster (`direct`).
//!
//! A module here imports only from earlier lines of this list:
//!
//! 1. `request`, `filters` and `plan`: what is asked, where, and the list of changes.
//! 2. `rules/` and `reach`, then `obstacles`, `direct` and `inner/`: the rules, their routes, and
//!    their mode.
//! 3. `clusters`, `cors`, `filter`, `header`, `jwt`, `limits`, `replies` and `resources` each plan
//!    one part.
//! 4. `manager` plans a connection manager, and `listeners` the whole file.
//! 5. `fit/` makes the changes and judges the result, also for `--remove`. `findings/` builds on it.
//! 6. `live/` moves our filters into files of their own, and changes the rules in those.

mod clusters;
mod cors;
mod direct;
mod filter;
mod filters;
mod findings;
mod fit;
mod header;
mod inner;
mod jwt;
mod limits;
mod listeners;
mod live;
mod manager;
mod obstacles;
mod plan;
mod reach;
mod replies;
mod request;
mod resources;
mod rules;

pub(crate) use findings::{RulesCopy, check, compare_rules, has_exact_copy, rules_outdated};
pub use fit::{into, remove};
pub use live::{Installed, NewRules, RulesFile, Split, folder_of, split};
pub use request::{Fitted, IntoError, IntoRequest, Removed};
pub(crate) use rules::inherited::note_inherited;
