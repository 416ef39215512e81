//! Envoy accepts the output of `latchkey envoy-config`.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use latchkey_tests::tools::{Tools, output, program};

/// A configuration whose names, header and limits are not those of `deploy/envoy.yaml`.
const FILTER: &str = r#"{
  "namespace": "prod",
  "secrets": [{ "id": "1", "env": "PAY_SECRET" }],
  "state": { "cluster": "state", "token_env": "PAY_TOKEN" },
  "rules": [{
    "name": "orders",
    "match": { "path_prefix": "/orders" },
    "client": { "header": "x-tenant" },
    "execute": { "cluster": "inner", "timeout_ms": 90000 },
    "on_ambiguous": "hold",
    "on_conflict": { "reject": {} },
    "request_body_max_bytes": 4194304
  }]
}"#;

/// Prints a configuration with the filter that was built, and lets Envoy look at it. `finding` is all that
/// Latchkey may find in it.
fn validate(
    flags: &[&str],
    finding: &str,
    variables: &[(&str, &str)],
    folder: &Path,
) -> anyhow::Result<()> {
    let tools = Tools::find()?;
    let filter = tools.filter.canonicalize()?;
    let mut latchkey = program(&tools.latchkey);
    latchkey.arg("envoy-config").args(flags).arg("--filter").arg(filter);
    let printed = latchkey.env("LATCHKEY_API_KEYS", SECRET).current_dir(folder).output()?;
    let stderr = super::without_suggestion(&printed.stderr)
        .replace("latchkey: the configuration contains API keys, so keep it private\n", "");
    let is_known =
        stderr.is_empty() || stderr.starts_with(finding) && stderr.matches("at: ").count() == 1;
    ensure!(printed.status.success() && is_known, "envoy-config: {stderr}");
    let file = folder.join("envoy.yaml");
    std::fs::write(&file, printed.stdout)?;
    let mut envoy = program(&tools.envoy);
    envoy.args(["--mode", "validate", "--log-level", "warning", "-c"]).arg(&file);
    let validated = envoy.envs(variables.iter().copied()).output().context("Envoy does not run")?;
    let stderr = String::from_utf8_lossy(&validated.stderr);
    ensure!(validated.status.success(), "Envoy refuses it: {stderr}");
    Ok(())
}

const SECRET: &str = "00112233445566778899aabbccddeeff";

#[test]
fn the_check_reads_standard_input() -> anyhow::Result<()> {
    let latchkey = Tools::find()?.latchkey;
    let mut printing = program(&latchkey)
        .arg("envoy-config")
        .env("LATCHKEY_API_KEYS", SECRET)
        .stdout(Stdio::piped())
        .spawn()?;
    let printed = printing.stdout.take().context("no output")?;
    let checked = program(&latchkey).args(["check", "--envoy", "-"]).stdin(printed).output()?;
    let stdout = String::from_utf8_lossy(&checked.stdout);
    ensure!(
        printing.wait()?.success() && stdout.ends_with("\n0 errors, 0 warnings, 0 notes\n"),
        "{stdout}"
    );
    Ok(())
}

#[test]
fn envoy_accepts_the_default_output() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    validate(&[], "", &[("LATCHKEY_SECRET", SECRET)], folder.path())
}

#[test]
fn envoy_accepts_the_output_with_every_option() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("filter.json"), FILTER)?;
    let flags = [
        ["--listen", "[::1]:18443"],
        ["--upstream", "localhost:8081"],
        ["--state", "[::1]:7071"],
        ["--config", "filter.json"],
    ];
    let variables = [("PAY_SECRET", SECRET), ("PAY_TOKEN", SECRET)];
    validate(&flags.concat(), "note[listener-not-needed]", &variables, folder.path())
}

#[test]
fn envoy_accepts_each_type_of_cluster_after_latchkey_was_added() -> anyhow::Result<()> {
    let (tools, folder) = (Tools::find()?, tempfile::tempdir()?);
    std::fs::write(folder.path().join("envoy.yaml"), include_str!("cluster_types.yaml"))?;
    for (name, arguments) in [
        (
            &tools.latchkey,
            "envoy-config --into envoy.yaml --path /pay --client-fixed shop --attached --write",
        ),
        (&tools.envoy, "--mode validate -c envoy.yaml"),
    ] {
        output(
            program(name)
                .args(arguments.split(' '))
                .env("LATCHKEY_SECRET", SECRET)
                .current_dir(&folder),
        )?;
    }
    Ok(())
}
