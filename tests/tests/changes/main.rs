//! What each change of the configuration does to stored keys. `rows.yaml` lists the changes.
//!
//! `LATCHKEY_ROWS=scope` runs only the rows with this text in their name.

mod check;
mod errors;
mod fleet;
#[expect(dead_code, reason = "shared with another test")]
#[path = "../gateway/keys/certificates/identities.rs"]
mod identities;
#[expect(dead_code, reason = "shared with another test")]
#[path = "../gateway/keys/clients/jwt.rs"]
mod jwt;
mod ledger;
mod rollout;
mod rows;
mod table;
mod version;

use anyhow::{Context as _, ensure};

use fleet::Fleet;
use rollout::roll_out;
use rows::{Expected, Group, Keys, Row};

/// Runs all rows on the same two gateways, and reports every row that fails.
async fn each_row(prove: impl AsyncFn(&mut Fleet, &Group, &Row) -> anyhow::Result<()>) {
    let only = std::env::var("LATCHKEY_ROWS").unwrap_or_default();
    let mut fleet = Fleet::start().await.unwrap();
    let mut failures = Vec::new();
    if !only.is_empty() {
        latchkey_tests::tools::skip("the other rows", "LATCHKEY_ROWS is set");
    }
    for group in rows::groups() {
        for (name, row) in group.rows.iter().filter(|(name, _)| name.contains(&only)) {
            if let Err(error) = prove(&mut fleet, &group, row).await {
                eprintln!("{name}: {error:#}");
                failures.push(name.clone());
            }
        }
    }
    assert!(failures.is_empty(), "these rows failed: {failures:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_change_does_what_its_row_says() {
    each_row(async |fleet, group, row| {
        let (old, new) = (row.version(&[&row.old]), row.version(&[&row.new]));
        let via = row.via.as_ref().map(|via| row.version(&[via]));
        roll_out(fleet, &old, via.as_ref(), &new, &group.expected(row)).await?;
        if let Some(id) = &group.check_envoy {
            let errors = check::running(fleet.stage.first_gateway().admin())?;
            ensure!(errors.contains(id), "`check --envoy` finds {errors:?}");
        }
        let report = check::against(&new, &old)?;
        ensure!(report.ids == row.check(group), "the check finds {:?}", report.ids);
        let is_silent = group.keys == Keys::RunAgain && !report.fails;
        ensure!(!is_silent || group.unseen, "payments run again, but the check passes");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_fix_of_the_check_keeps_all_keys() {
    each_row(async |fleet, group, row| {
        if !group.fix {
            return Ok(());
        }
        let (old, new) = (row.version(&[&row.old]), row.version(&[&row.new]));
        let fixed = check::against(&new, &old)?.fixed.context("the check has no fix")?;
        let report = check::against(&fixed, &old)?;
        ensure!(!report.fails, "with its fix, the check finds {:?}", report.ids);
        let at_once = Expected { newer: Some("rule-changed".to_owned()), ..Expected::kept() };
        let oldest = roll_out(fleet, &old, None, &fixed, &at_once).await.context("with the fix")?;

        let kept = Expected::kept();
        let back = check::against(&old, &fixed)?.fixed.unwrap_or(old);
        roll_out(fleet, &fixed, None, &back, &kept).await.context("going back")?;
        for name in oldest {
            let got = fleet.send(0, &name).await?;
            ensure!(got == "replay", "after going back, {name} gets {got}");
        }
        // This is also the second half of a change in two steps, so it must not cause a 503.
        roll_out(fleet, &back, None, &fixed, &kept).await.context("swapping")?;
        if !row.needs_previous {
            let last = row.version(&[&row.new, &row.later]);
            roll_out(fleet, &fixed, None, &last, &kept).await.context("removing the fix")?;
        }
        Ok(())
    })
    .await;
}
