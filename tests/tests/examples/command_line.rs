//! An operator's commands, pasted into a terminal. Unlike a page's test, this one answers a prompt.

use anyhow::{Context as _, ensure};
use latchkey_tests::manual::snippet;
use latchkey_tests::scenario::{OUTCOME_UNKNOWN, check_problem, check_status, pay, play};
use latchkey_tests::stage::SECRET;
use latchkey_tests::tools::{Tools, output, program};

/// Runs its arguments in a terminal, and types its input there.
pub(crate) const TERMINAL: &str =
    "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";

const DECISIONS: &str = r#"
set -a; . ./latchkey.env; set +a
export LATCHKEY_ADMIN_TOKEN="$(latchkey token create --name anna --role operator)"
latchkey keys release order-7012 --reason "not charged" --yes
echo '{"status": "paid"}' > payment.json
latchkey keys resolve order-7013 --status 201 --body-file payment.json --reason "charged" --yes
latchkey token create --name report --role viewer --expires 30d --json > report.json
latchkey token revoke "$(python3 -c 'import json; print(json.load(open("report.json"))["id"])')"
"#;

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_decides_keys_in_a_terminal() {
    let release = snippet("docs/stuck-keys.md", "Decide many keys", "sh").unwrap();
    let lines = format!("{DECISIONS}{release}");
    play(
        |_| Ok(()),
        async |act| {
            let orders = ["order-7012", "order-7013", "order-7014"];
            let orders = orders.map(|name| pay("/payments/flaky?status=500&times=1", name));
            for order in &orders {
                check_status(&act.send(order).await?, 500)?;
                check_problem(&act.send(order).await?, 409, OUTCOME_UNKNOWN)?;
            }
            let (home, latchkey) = (tempfile::tempdir()?, Tools::find()?.latchkey);
            std::fs::write(
                home.path().join("latchkey.env"),
                format!("LATCHKEY_SECRET={SECRET}\n"),
            )?;
            // Only the page's command asks.
            std::fs::write(home.path().join("typed"), "the provider has none of them\ny\n")?;
            let folder = latchkey.parent().context("no folder")?.display();
            let mut shell = program("python3".as_ref());
            shell.args(["-c", TERMINAL, "bash", "-e", "-c", &lines]).current_dir(home.path());
            shell.env("PATH", format!("{folder}:{}", std::env::var("PATH")?));
            let store = act.stage.folder().join("state/state.sqlite");
            shell.env("LATCHKEY_STORE", format!("sqlite:{}", store.display()));
            shell.env("LATCHKEY_SERVER", format!("http://{}", act.stage.admin()));
            shell.stdin(std::fs::File::open(home.path().join("typed"))?);
            let printed = tokio::task::block_in_place(|| output(&mut shell))?;
            for (order, is_resolved) in orders.iter().zip([false, true, false]) {
                let retry = act.send(order).await?;
                check_status(&retry, 201)?;
                ensure!(retry.is_replayed() == is_resolved, "{retry}: {printed}");
            }
            let tokens = act.stage.latchkey(&["token", "list"])?;
            ensure!(tokens.contains("anna") && !tokens.contains("report"), "{tokens}");
            Ok(())
        },
    )
    .await;
}
