//! Stuck keys that expire: the warning, keeping them longer, and the audit log.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::Client;
use latchkey_tests::scenario::check_status;
use latchkey_tests::stage::{Options, PATIENT_LEASE_MS, Setup, StoreKind};

use super::looks::is_readable;
use super::stand::{held_once, prove_with, with_labels};

const DAY_S: u64 = 24 * 60 * 60;

#[tokio::test(flavor = "multi_thread")]
async fn the_list_and_the_keys_page_warn_until_a_key_is_kept_longer() {
    let three_days = |setup: &mut Setup| {
        setup.rule("payments")["held_ttl_s"] = (3 * DAY_S).into();
        Ok(())
    };
    prove_with(Options::on(StoreKind::Redis), three_days, async |act, visit| {
        for name in ["soon-one", "soon-two", "soon-three"] {
            visit.hold(act, Client::Acme, "payments", name).await?;
        }
        visit.hold(act, Client::Acme, "direct", "in-a-month").await?;
        let anna = visit.sign_in(act, "operator", "/in-flight").await?;
        anna.sees_named("#expiry .notice-title", "3 keys on this page expire soon").await?;
        anna.sees_named("#keys .expires", "expires in 2 days").await?;
        ensure!(anna.count("#keys .expires").await? == 3);
        is_readable(&anna, "in-flight-expiry").await?;

        anna.click_named("#keys a.key-link", "soon-one").await?;
        anna.sees_named("#expiry .notice-title", "This key expires in 2 days").await?;
        is_readable(&anna, "key-expiry").await?;
        anna.click("#expiry button").await?;
        anna.fill("dialog[open] input[name=days]", "60").await?;
        is_readable(&anna, "dialog-keep").await?;
        anna.submit("the bank answers next month", "Keep longer").await?;
        anna.sees("[data-outcome=kept]").await?;
        anna.close().await?;
        anna.until("the warning is gone", "!document.querySelector('#expiry')").await?;

        anna.follow("Open keys").await?;
        anna.sees_named("#expiry .notice-title", "2 keys on this page expire soon").await?;
        anna.click("#expiry button").await?;
        anna.submit("waiting for the provider", "Keep 2 keys longer").await?;
        anna.sees_named("#result [role=status]", "2 kept longer.").await?;
        anna.has_no_dialog().await?;
        anna.until("no key expires soon", "!document.querySelector('#expiry, .expires')").await?;
        ensure!(anna.count("#keys tr[data-state=held]").await? == 4, "a key was decided");

        anna.follow("Audit log").await?;
        anna.sees_named("#audit td.reason p", "For 60 days.").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_has_the_names_of_a_key_that_expired_undecided() {
    let one_lease = |setup: &mut Setup| {
        let rule = setup.rule("payments");
        (rule["ttl_s"], rule["held_ttl_s"]) =
            ((PATIENT_LEASE_MS / 1_000).into(), (PATIENT_LEASE_MS / 1_000).into());
        with_labels(setup)
    };
    prove_with(Options::on(StoreKind::Redis), one_lease, async |act, visit| {
        check_status(&act.send(&held_once("payments", "order-1001")).await?, 500)?;
        let upstream_key = act.executed("order-1001", 1).await?.remove(0).key.context("no key")?;
        let anna = visit.sign_in(act, "viewer", "/audit?action=expire").await?;
        anna.sees("#audit tbody tr").await?;
        let entry = anna.text("#audit tbody tr").await?;
        for part in ["Expired undecided", "order-1001", "acme", &upstream_key] {
            ensure!(entry.contains(part), "{part}: {entry}");
        }
        is_readable(&anna, "audit-expired").await
    })
    .await;
}
