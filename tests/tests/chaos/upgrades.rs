//! A fleet is upgraded while clients pay, goes back, and is upgraded again: `cargo xtask chaos --from FOLDER`. Without another
//! build, it is a rolling restart.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use latchkey_tests::scenario::pay;
use latchkey_tests::stage::{Setup, Stage, StoreKind};
use latchkey_tests::tools::Tools;
use latchkey_tests::wait::until;
use serde_json::json;

use crate::fleet::{Fleet, stage};

const SERVER: &str = "latchkey";
const FILTER: &str = "latchkey_plugin.wasm";

fn install(stage: &Stage, side: usize, file: &str, from: &Tools) -> std::io::Result<()> {
    let folder = stage.folder().join(["a", "b"][side]);
    std::fs::create_dir_all(&folder)?;
    std::os::unix::fs::symlink(
        if file == SERVER { &from.latchkey } else { &from.filter },
        folder.join("new"),
    )?;
    std::fs::rename(folder.join("new"), folder.join(file))
}

/// Leaves everything to the defaults, which differ between the two builds.
fn smallest_rule(setup: &mut Setup) {
    let client = json!({ "header": "x-client-id" });
    setup.filter["rules"] = json!([{ "paths": ["/payments", "/direct"], "client": client }]);
}

async fn upgrade(
    store: StoreKind,
    [old, new]: [&Tools; 2],
    change: fn(&mut Setup),
) -> anyhow::Result<()> {
    let stage = stage(store).await?;
    let url = match (store, stage.store()) {
        (StoreKind::Redis, Some(it)) => format!("redis://{}", it.address()),
        (_, Some(it)) => {
            format!("postgres://postgres@{}/postgres?sslmode=disable&schema=old", it.address())
        }
        (_, None) => "sqlite:state/state.sqlite".to_owned(),
    };
    let steps = [(0, SERVER), (1, SERVER), (0, FILTER), (1, FILTER)];
    steps.iter().try_for_each(|(side, file)| install(&stage, *side, file, old))?;
    let mut fleet = Fleet::start(stage, [&url; 2], (&["/payments", "/direct"], 1), change).await?;
    let up = steps.map(|step| (step, new));
    let back = steps.into_iter().rev().map(|step| (step, old));
    let mut has_new_filter = [false; 2];
    for (nth, ((side, file), build)) in up.into_iter().chain(back).chain(up).enumerate() {
        if file == FILTER {
            has_new_filter[side] = build.filter == new.filter;
        }
        install(&fleet.stage, side, file, build)?;
        let (began, it) = (Instant::now(), &mut fleet.sides[side]);
        let process = if file == SERVER { &mut it.server } else { it.gateway() };
        process.end().await?;
        process.start_again().await?;
        let (restart, mut errors) = (began.elapsed(), 0);
        // Each side pays, and replays what the other has paid.
        for (payer, side) in [(0, 0), (1, 1), (0, 1), (1, 0)] {
            // An old filter may be unable to compare a request with a new filter's key.
            let may_refuse = has_new_filter[payer] && !has_new_filter[side];
            let (request, gateway) = (
                pay("/payments", &format!("{payer}-{nth}")),
                fleet.sides[side].gateway().address(),
            );
            let passes = async || {
                let response = request.send(gateway).await?;
                if may_refuse && response.problem().as_deref() == Some("idempotency-rule-changed") {
                    return Ok(Some(()));
                }
                errors += u32::from(response.status != 201);
                anyhow::ensure!(response.status == 201, "{} {:?}", response.status, response.body);
                Ok(Some(()))
            };
            until("payments pass", passes).await?;
        }
        println!(
            "{store:?}: {file} of side {side} restarted in {restart:.1?}, then {errors} errors"
        );
        // Clients go on.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    anyhow::ensure!(fleet.verdict().await? == 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn no_payment_runs_twice_while_servers_and_gateways_are_replaced() -> anyhow::Result<()> {
    let (mut old, new) = (Tools::find()?, Tools::find()?);
    if let Some(folder) = std::env::var_os("LATCHKEY_CHAOS_FROM").map(PathBuf::from) {
        (old.latchkey, old.filter) = (folder.join(SERVER), folder.join(FILTER));
        anyhow::ensure!(
            old.latchkey.is_file() && old.filter.is_file(),
            "the folder needs {SERVER} and {FILTER}"
        );
        upgrade(StoreKind::Sqlite, [&old, &new], smallest_rule).await?;
        upgrade(StoreKind::Postgres, [&old, &new], |_| ()).await?;
    }
    upgrade(StoreKind::Redis, [&old, &new], |_| ()).await
}
