//! One module for each command, with its arguments and its help. [`crate::cli`] lists the commands.
//!
//! Most commands are clients of the admin API. `token`, `store` and `audit verify` open the store
//! themselves.
//!
//! Results go to standard output and messages to standard error. With `--json` standard output has
//! the API's own JSON. Control characters in what clients wrote are escaped. The exit codes are in
//! [`shared::failure`] and in `docs/api.md`.

pub(crate) mod access;
pub(crate) mod ask_test;
pub(crate) mod audit;
pub(crate) mod check;
pub(crate) mod completion;
pub(crate) mod drain;
pub(crate) mod envoy_config;
pub(crate) mod explain;
pub(crate) mod init;
pub(crate) mod keys;
pub(crate) mod live;
pub(crate) mod monitoring;
pub(crate) mod serve;
pub(crate) mod settlements;
pub(crate) mod shared;
pub(crate) mod store;
pub(crate) mod token;
pub(crate) mod up;
