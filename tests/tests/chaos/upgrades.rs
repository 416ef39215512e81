//! A fleet is upgraded while clients pay, and goes back: `cargo xtask chaos --from FOLDER`. Without another
//! build, it is a rolling restart.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use latchkey_tests::scenario::pay;
use latchkey_tests::stage::{Stage, StoreKind};
use latchkey_tests::tools::Tools;
use latchkey_tests::wait::until;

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

async fn upgrade(store: StoreKind, old: &Tools, new: &Tools) -> anyhow::Result<()> {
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
    let mut fleet = Fleet::start(stage, [&url; 2], (&["/payments", "/direct"], 1), |_| ()).await?;
    let back = steps.into_iter().rev().map(|it| (it, old)).chain([(steps[0], new)]);
    for (nth, ((side, file), build)) in
        steps.into_iter().map(|it| (it, new)).chain(back).enumerate()
    {
        install(&fleet.stage, side, file, build)?;
        let (began, it) = (Instant::now(), &mut fleet.sides[side]);
        let process = if file == SERVER { &mut it.server } else { it.gateway() };
        process.end().await?;
        process.start_again().await?;
        let (restart, mut errors) = (began.elapsed(), 0);
        // Each side pays, and replays what the other has paid.
        for (name, side) in [("a", 0), ("b", 1), ("a", 1), ("b", 0)] {
            let (request, gateway) =
                (pay("/payments", &format!("{name}-{nth}")), fleet.sides[side].gateway().address());
            let passes = async || {
                let response = request.send(gateway).await?;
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
        upgrade(StoreKind::Sqlite, &old, &new).await?;
        upgrade(StoreKind::Postgres, &old, &new).await?;
    }
    upgrade(StoreKind::Redis, &old, &new).await
}
