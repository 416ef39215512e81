//! The tasks that delete what has expired. They are separate, so a list that fails or is long holds
//! up no other task.

pub(super) mod audit_log;
pub(super) mod clock_doubt;
pub(super) mod finished_keys;
pub(super) mod open_keys;
mod pace;
pub(super) mod reported;
pub(super) mod side_data;
pub(super) mod waiting_keys;
