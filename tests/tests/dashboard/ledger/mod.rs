//! Known traffic, and what each page says about it under each of its filters.
//!
//! `traffic` sends seeded requests through real gateways, and notes in a `book` what their clients
//! got. `history` adds older ones. `pages` counts that book, with none of the product's code, and
//! `screen` reads the browser.

mod book;
mod history;
mod pages;
mod screen;
mod traffic;

use anyhow::Context as _;
use latchkey_tests::stage::{Options, Setup, Side, StoreKind};
use serde_json::json;

use super::stand::{prove_with, with_labels};
use book::RULES;
use traffic::{CLIENT_HEADER, Traffic};

const SEED: u64 = 11;

fn set_up(setup: &mut Setup) -> anyhow::Result<()> {
    for rule in RULES {
        setup.rule(rule)["client"] = json!({ "header": CLIENT_HEADER, "missing": "reject" });
        setup.rule(rule)["on_ambiguous"] = "hold".into();
        setup.rule(rule)["retry"]["client_budget"] = json!({ "min_per_s": 1_000 });
    }
    setup.be_patient()?;
    with_labels(setup)
}

/// On a store that servers can share, a second gateway and its server get half of the requests. The
/// browser only asks the first server.
async fn pages_agree_with_the_ledger(store: StoreKind) {
    let options = Options { durable: false, ..Options::on(store) };
    prove_with(options, set_up, async |act, visit| {
        let address = || act.stage.store().map(|store| store.address()).context("no store");
        let url = match store {
            StoreKind::Sqlite => {
                format!("sqlite:{}/state/state.sqlite", act.stage.folder().display())
            }
            StoreKind::Redis => format!("redis://{}", address()?),
            StoreKind::Postgres => {
                format!("postgres://postgres@{}/postgres?sslmode=disable", address()?)
            }
        };
        let older_lines = history::write(&url).await?;
        let mut second = None;
        if store != StoreKind::Sqlite {
            second = Some(Side::start(act.stage, "second", &url, set_up).await?);
        }
        let mut gateways = vec![act.gateway()];
        gateways.extend(second.as_mut().map(|side| side.gateway().address()));

        let seat = visit.sign_in(act, "viewer", "/gateways").await?;
        let mut book = Traffic::new(act, visit, &seat.token, gateways, SEED).send().await?;
        book.lines.extend(older_lines);

        pages::overview(&seat, &book).await?;
        pages::requests(&seat, &book).await?;
        pages::rejections(&seat, &book).await?;
        pages::budgets(&seat, &book).await?;
        pages::missed(&seat, &book).await?;
        pages::open_keys(&seat, &book).await?;
        pages::decisions(&seat, &book).await?;
        pages::stored_errors(&seat, &book).await?;
        pages::replays(act, visit, &seat, &book).await?;
        pages::reports(&seat, &book).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_filter_of_each_page_agrees_with_the_ledger_on_sqlite() {
    pages_agree_with_the_ledger(StoreKind::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_filter_of_each_page_agrees_with_the_ledger_of_two_servers_on_redis() {
    pages_agree_with_the_ledger(StoreKind::Redis).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_filter_of_each_page_agrees_with_the_ledger_of_two_servers_on_postgres() {
    pages_agree_with_the_ledger(StoreKind::Postgres).await;
}
