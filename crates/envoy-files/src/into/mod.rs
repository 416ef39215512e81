//! `latchkey envoy-config --into`: adds Latchkey to the Envoy configuration of a user.
//!
//! Latchkey becomes the last filter before the router. So each of the user's filters sees the
//! request and the response once, on the client's own stream, and none is copied. What is left is
//! the work of the router. For that, the filter calls an internal listener that shares the user's
//! routes (`inner/`). The module `planner` decides whether a rule calls that listener, calls its
//! cluster directly, or is attached. This module turns these decisions into edits.
//!
//! A module here imports only from earlier lines of this list:
//!
//! 1. `request` and `edits`, then `target`: what is asked, the list of changes, and where.
//! 2. `rules/`, then `obstacles`, then `inner/` and `listeners`: the rules, the reasons to refuse, the
//!    internal listener, and the listeners that get the filter.
//! 3. `clusters`, `cors`, `filter`, `header`, `jwt`, `limits`, `replies` and `resources` each edit
//!    one part.
//! 4. `manager` edits a connection manager, and `file` the whole file.
//! 5. `fit/` makes the changes and judges the result, also for `--remove`. `findings/` builds on it.
//! 6. `live/` moves our filters into files of their own, and changes the rules in those.

mod clusters;
mod cors;
mod edits;
mod file;
mod filter;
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
mod replies;
mod request;
mod resources;
mod rules;
mod target;

pub(crate) use findings::{RulesCopy, check, compare_rules, has_exact_copy, rules_outdated};
pub use fit::{into, remove};
pub use live::{Installed, NewRules, RulesFile, Split, folder_of, split};
pub use request::{Fitted, IntoError, IntoRequest, Removed};
pub(crate) use rules::inherited::note_inherited;
