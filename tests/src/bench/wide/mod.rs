//! Every feature through every interface, each compared with its *job*: the least work that any
//! implementation needs for the same input.
//!
//! Each interface has a file with its rows. `row.rs` measures a row, and `site.rs` runs the programs.

mod api;
mod commands;
mod dashboard;
mod envoy;
mod files;
mod gateway;
mod row;
mod shell;
mod site;
mod traffic;

use anyhow::ensure;

use crate::stage::StoreKind;
use row::Row;
use site::Sites;

const STORES: [(&str, StoreKind); 3] =
    [("redis", StoreKind::Redis), ("postgres", StoreKind::Postgres), ("sqlite", StoreKind::Sqlite)];

/// What is measured.
#[derive(Clone, Debug, clap::Args)]
pub struct WidePlan {
    /// Only the rows whose names have one of these parts, such as `envoy`, `postgres` or `api/list`.
    names: Vec<String>,
    /// Rounds, over which medians are taken. A slow row stops after fewer.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    rounds: u16,
    /// Seconds after which a row begins no further round, once its median can be trusted.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(0..=3600))]
    seconds: u64,
    /// Only prints the names of the rows.
    #[arg(long)]
    list: bool,
}

/// Gives `print` the rows of a table. Returns whether each row was measured, and has no mark.
///
/// # Errors
/// When a name matches no row.
pub async fn wide(plan: &WidePlan, print: impl Fn(String)) -> anyhow::Result<bool> {
    let rows = selected(&plan.names)?;
    if plan.list {
        rows.into_iter().for_each(|row| print(row.name));
        return Ok(true);
    }

    print(row::TABLE_HEAD.to_owned());
    let (mut sites, mut is_good) = (Sites::default(), true);
    for (index, row) in rows.iter().enumerate() {
        eprintln!("{} of {}: {}", index + 1, rows.len(), row.name);
        // Idle programs take CPU time from the others.
        if index > 0 && rows[index - 1].group() != row.group() {
            sites.keep_only_filled();
        }

        match row.measure(&mut sites, plan).await {
            Ok(measured) => {
                is_good &= measured.marks().is_empty();
                print(row.line(&measured));
            }
            Err(error) => {
                is_good = false;
                eprintln!("{} failed: {error:#}", row.name);
                print(row.failed_line());
            }
        }
    }
    Ok(is_good)
}

fn selected(names: &[String]) -> anyhow::Result<Vec<Row>> {
    // The commands come last, because they change keys.
    let groups = [envoy::rows(), files::rows(), api::rows(), dashboard::rows(), commands::rows()];
    let mut rows: Vec<Row> = groups.into_iter().flatten().collect();
    for name in names {
        ensure!(rows.iter().any(|row| row.has(name)), "no row has `{name}`. --list shows them all");
    }
    rows.retain(|row| names.is_empty() || names.iter().any(|name| row.has(name)));
    Ok(rows)
}

#[cfg(test)]
mod tests {
    use super::selected;

    #[test]
    fn a_name_selects_the_rows_that_have_it_as_whole_parts() {
        let names = |name: &str| -> Vec<String> {
            selected(&[name.to_owned()]).unwrap().into_iter().map(|row| row.name).collect()
        };
        assert_eq!(names("backup/redis"), ["commands/backup/redis"]);
        assert_eq!(names("backup").len(), 3);
        assert!(selected(&["back".to_owned()]).is_err());
    }
}
