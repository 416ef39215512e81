//! `latchkey envoy-config > envoy.yaml`, and the commands at the top of that file.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Context as _, Result};
use latchkey_tests::ports::free;
use latchkey_tests::scenario::pay;
use latchkey_tests::tools::{Tools, output};
use latchkey_tests::wait::until;

use crate::up::{Home, Service};

#[tokio::test]
async fn the_printed_commands_keep_the_secret_and_another_secret_gets_503() -> Result<()> {
    let (home, (service, upstream)) = (Home::new()?, Service::start().await?);
    std::os::unix::fs::symlink(Tools::find()?.latchkey, home.folder.join("latchkey"))?;
    let template = output(home.command("latchkey").arg("envoy-config"))?;
    let secrets = home.folder.join("latchkey.env");
    assert!(!secrets.exists(), "a pipe has no folder");
    let lines = template.lines().filter_map(|it| it.strip_prefix("#   ")?.split(['#', '&']).next());
    let [print, load, serve, envoy] =
        *lines.collect::<Vec<_>>().first_chunk().context("no commands")?;
    let start_and_pay = async |load: &str| {
        let (gateway, state) = (free()?, free()?);
        let print = format!("{print} --listen {gateway} --state {state} --upstream {upstream}");
        output(home.command("sh").args(["-c", &print]))?;
        let file = home.folder.join("envoy.yaml");
        fs::write(&file, fs::read_to_string(&file)?.replace("port_value: 9901", "port_value: 0"))?;
        let start = |name, line: String| {
            home.start(name, home.command("sh").args(["-c", &format!("{load}; exec {line}")]))
        };
        let _server = start(
            "server",
            format!("{serve} --listen {state} --admin-listen off --metrics-listen off"),
        )?;
        let envoy = start("envoy", format!("{envoy} --use-dynamic-base-id"))?;
        let decided = async || {
            let response = pay("/payments", "order-1").send(gateway).await?;
            Ok(response
                .problem()
                .is_none_or(|it| !it.ends_with("state-unavailable"))
                .then_some(response))
        };
        until("the gateway decides", decided).await.with_context(|| envoy.log_end())
    };
    assert_eq!(start_and_pay(load).await?.status, 200);
    assert_eq!(fs::metadata(&secrets)?.permissions().mode() & 0o777, 0o600);
    assert!(start_and_pay(load).await?.is_replayed());
    // A new secret, and no token.
    let refused = start_and_pay("export LATCHKEY_SECRET=another-one-of-enough-bytes").await?;
    let text = refused.json()["detail"].to_string();
    assert!(
        refused.status == 503 && text.contains("secret") && !text.contains("Use a new key"),
        "{refused}"
    );
    assert_eq!(service.payments(), 1);
    Ok(())
}
