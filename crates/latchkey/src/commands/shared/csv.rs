//! The CSV exports of `latchkey audit` and `duplicates`, for auditors: the flags for a range of
//! days, and the printing.

use std::sync::atomic::Ordering;

use clap::Args;
use serde::Serialize;

use super::failure::Failure;
use super::http::Client;
use super::since;
use crate::output::{OUTPUT_IS_CLOSED, print, print_aside};
use crate::text;

/// A range of days.
#[derive(Args, Debug)]
pub struct DayArguments {
    /// The first day, in UTC, such as 2026-11-01
    #[arg(long, value_name = "DAY")]
    pub from: Option<String>,

    /// Instead of --from: start on the day of this time or age, such as 2026-05-04T14:00:00Z or 7d. All of
    /// that day is included
    #[arg(long, value_name = "TIME", conflicts_with = "from", value_parser = since::day)]
    pub since: Option<String>,

    /// The last day, in UTC. All of this day is included
    #[arg(long, value_name = "DAY")]
    pub to: Option<String>,
}

impl DayArguments {
    pub(crate) fn first(&self) -> Option<String> {
        self.from.clone().or_else(|| self.since.clone())
    }
}

/// Downloads the CSV file at `path` of the admin API, and prints it. Fails if only a part was
/// printed.
pub(crate) fn print_csv(
    client: &Client,
    path: &str,
    query: &impl Serialize,
) -> Result<(), Failure> {
    let mut has_begun = false;
    let result = client.lines(path, query, |line| {
        // Excel needs the byte order mark, which would be escaped like other invisible characters.
        let content = line.trim_start_matches('\u{feff}');
        let mark = if has_begun { "" } else { "\u{feff}" };
        print(&format!("{mark}{}\n", text::shown(content)));
        has_begun = true;
    });

    if result.is_err() && has_begun {
        print_aside("The file is incomplete. Export it again, or choose fewer days.\n");
    }
    result?;
    if OUTPUT_IS_CLOSED.load(Ordering::Relaxed) {
        let why = "The file is incomplete, because the output was closed or the disk is full.";
        return Err(Failure::NotDone(why.to_owned()));
    }
    Ok(())
}
