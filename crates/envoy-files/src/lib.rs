//! `latchkey check` finds mistakes that break a guarantee before Envoy runs, and `latchkey
//! envoy-config` writes a configuration without them.
//!
//! The filter's own code reads the filter's configuration. In Envoy's configuration, this crate
//! only looks for what can break a guarantee. `latchkey explain` explains each finding.
//!
//! The modules form layers. No module imports from a later row, and a test checks that.
//!
//! | modules | job |
//! |---|---|
//! | `lint`, `node`, `yaml`, `endpoint` | The kinds of findings, reading values, YAML with its lines, and addresses. |
//! | `finding`, `input`, `output` | Findings with the list of routes, reading files, and printing. |
//! | `edit`, `read`, `rules` | Change a text and keep its layout, understand Envoy's configuration, and check or edit the filter's rules. |
//! | `source`, `execution`, `network` | The files of one Envoy, the route settings that a call by the filter would lose, and slow links. |
//! | `checks` | What `latchkey check` finds around each filter. |
//! | `change`, `planner`, `removal` | Compare two configurations, decide how each rule calls the upstream, and take Latchkey out of a configuration. |
//! | `coverage`, `write` | List the guarded routes and how Latchkey changes their behaviour, hand the rules to other commands, and print our files from templates. |
//! | `into` | Edits the user's files for `--into`, `--remove` and `latchkey apply`. |
//! | `check_files` | Runs all checks on a user's files. |

#![forbid(unsafe_code)]

#[macro_use]
mod lint;

mod change;
mod check_files;
mod checks;
mod coverage;
mod edit;
mod endpoint;
mod execution;
mod finding;
mod input;
mod into;
mod network;
mod node;
mod output;
mod planner;
mod read;
mod removal;
mod rules;
mod source;
mod write;
mod yaml;

use check_files::check_source;
pub use check_files::{check, check_against, check_start, findings_in_files};
pub use coverage::differences::{DIFFERENCES, Difference};
pub use coverage::filters::{Filter, NamedRule, with_checked_filters, with_filters_of_files};
pub use endpoint::Endpoint;
pub use finding::{Finding, Findings, Fix, Place};
pub use input::{Document, InputError};
pub use into::{
    Fitted, Installed, IntoError, IntoRequest, NewRules, Removed, RulesFile, Split, folder_of,
    into, remove, split,
};
pub use lint::{Lint, RESTART, Severity};
pub use network::Network;
pub use output::{EXIT_UNUSABLE, Output, as_lines, brief, human, json, report};
pub use rules::flags::OrderFlags;
pub use source::{FOLDER, read_resources};
pub use write::{
    IMAGE, Local, Manifests, Platform, RouteName, STATE_SERVICE, Stage, Target, UpstreamTls,
    Values, default_rules, has_only_senders, local, manifests, new_envoy_file, prints_api_keys,
    reads_client_header, secret_variables, with_servers,
};
