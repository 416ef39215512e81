//! The list of all background tasks of a server, and how often each one runs.
//!
//! To add a task, write a file that implements [`runner::Task`], and add its row to [`TASKS`] and
//! to the table in this crate's README. The [`runner`] repeats the task, logs its failures and
//! counts its runs for the metrics.

mod buffer_warnings;
mod context;
mod data_loss;
mod deposit_budgets;
pub(super) mod files;
mod flush_buffers;
mod namespaces;
mod notifications;
mod ping;
mod questions;
mod revoked_tokens;
mod runner;
mod settlements;
mod setup;
mod sign_audit_log;
mod sign_tokens;
mod sweep;
#[cfg(test)]
mod tests;
mod time_limit;
mod trim_strangers;
mod write_probe;

use std::time::Duration;

use latchkey_api::overview::setup::RENEWED_EVERY_S;
use latchkey_state::budgets::DEPOSIT_INTERVAL;
use latchkey_state::driver::PING_INTERVAL;
use latchkey_state::statistics::FLUSH_INTERVAL;

use runner::Period::{After, Every};
use runner::Runtime::{Admin, State};
use runner::{Row, row};
use sweep::reported::Reported;

pub(super) use context::Context;
pub(super) use runner::{ErrorKind, TaskStatus, TaskStatuses, start};

/// How often expired entries are deleted. They count as absent even before that.
const SWEEP_INTERVAL: Duration = seconds(10);

/// Each task's name in logs and metrics, its period, and the runtime on which it runs.
#[rustfmt::skip]
pub(super) const TASKS: &[Row] = &[
    // The store's health.
    row::<ping::Ping>("ping", Every(PING_INTERVAL), State),
    row::<time_limit::FollowTimeLimit>("time_limit", Every(PING_INTERVAL), State),
    row::<write_probe::WriteProbe>("write_probe", Every(seconds(2)), Admin),
    row::<data_loss::WatchDataLoss>("data_loss", Every(PING_INTERVAL), Admin),
    row::<files::save_stamp::SaveStamp>("save_stamp", Every(PING_INTERVAL), Admin),
    // Files that operators replace.
    row::<files::token_file::FollowTokenFile>("token_file", Every(seconds(2)), Admin),
    row::<files::certificates::FollowCertificates>("certificates", Every(seconds(2)), Admin),
    // What the server has gathered in memory.
    row::<deposit_budgets::DepositBudgets>("deposit_budgets", Every(DEPOSIT_INTERVAL), Admin),
    row::<flush_buffers::FlushBuffers>("flush_buffers", Every(FLUSH_INTERVAL), Admin),
    row::<buffer_warnings::BufferWarnings>("buffer_warnings", Every(seconds(60)), Admin),
    row::<namespaces::StoreNamespaces>("namespaces", Every(FLUSH_INTERVAL), Admin),
    row::<setup::DescribeServer>("setup", Every(seconds(RENEWED_EVERY_S)), Admin),
    row::<revoked_tokens::RememberRevokedTokens>("revoked_tokens", Every(seconds(2)), Admin),
    // What has expired, or exceeds a limit.
    row::<Reported<sweep::finished_keys::SweepFinishedKeys>>("sweep_finished_keys", After(SWEEP_INTERVAL), Admin),
    row::<Reported<sweep::open_keys::SweepOpenKeys>>("sweep_open_keys", After(SWEEP_INTERVAL), Admin),
    row::<Reported<sweep::waiting_keys::SweepWaitingKeys>>("sweep_waiting_keys", After(SWEEP_INTERVAL), Admin),
    row::<Reported<sweep::side_data::SweepSideData>>("sweep_side_data", After(SWEEP_INTERVAL), Admin),
    row::<Reported<sweep::audit_log::SweepAuditLog>>("sweep_audit_log", After(SWEEP_INTERVAL), Admin),
    row::<sweep::clock_doubt::LogClockDoubt>("clock_doubt", After(SWEEP_INTERVAL), Admin),
    row::<trim_strangers::TrimStrangers>("trim_strangers", Every(seconds(1)), Admin),
    // The work of the admin plane.
    row::<notifications::SendNotifications>("notifications", After(seconds(10)), Admin),
    row::<sign_audit_log::SignAuditLog>("sign_audit_log", After(seconds(3600)), Admin),
    row::<sign_tokens::SignTokens>("sign_tokens", After(seconds(10)), Admin),
    row::<questions::AskServices>("questions", Every(seconds(1)), Admin),
    row::<settlements::RunSettlements>("settlements", After(seconds(2)), Admin),
];

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}
