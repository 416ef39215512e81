//! The rules, settings and proxies' lines that a reader copies do what their pages say.
//! The Python modules next to this file take them from the pages, and try them through Envoy.

use std::path::Path;
use std::process::Command;

use latchkey_harness::postgres::PostgresServer;
use latchkey_tests::manual::ROOT;
use latchkey_tests::tools::{Tools, can_run, fetched, output, program};

/// The modules of one command share an Envoy.
fn unittest(modules: &[&str]) -> anyhow::Result<Command> {
    let (tools, root) = (Tools::find()?, Path::new(ROOT));
    let mut python = program(Path::new("python3"));
    python.args(["-B", "-m", "unittest"]).args(modules);
    python.current_dir(root.join("tests/tests/manual/snippets"));
    python.env("PYTHONPATH", root.join("tests/pages"));
    python.env("LATCHKEY", tools.latchkey).env("LATCHKEY_ENVOY", tools.envoy);
    Ok(python)
}

#[test]
fn nginx_says_not_done_only_if_the_service_got_nothing() -> anyhow::Result<()> {
    output(unittest(&["nginx"])?.env("NGINX", fetched(&["nginx"])?)).map(drop)
}

#[test]
fn outcomes_let_no_request_run_again_after_its_work() -> anyhow::Result<()> {
    output(&mut unittest(&["outcomes"])?).map(drop)
}

#[test]
fn caddy_repeats_no_request_with_the_pages_rule() -> anyhow::Result<()> {
    output(unittest(&["caddy"])?.env("CADDY", fetched(&["caddy"])?)).map(drop)
}

/// HAProxy comes from Debian's package, which CONTRIBUTING.md lists for a release.
#[test]
fn haproxy_repeats_no_request_over_http1() -> anyhow::Result<()> {
    if !can_run(&["haproxy", "-v"], "HAProxy") {
        return Ok(());
    }

    output(&mut unittest(&["haproxy"])?).map(drop)
}

#[test]
fn rules_and_envoys_lines_do_what_their_pages_say() -> anyhow::Result<()> {
    output(&mut unittest(&["keys", "clients", "orders", "execution", "routes"])?).map(drop)
}

#[test]
fn fields_in_sentences_and_tables_are_valid() -> anyhow::Result<()> {
    output(&mut unittest(&["prose"])?).map(drop)
}

#[tokio::test]
async fn settings_and_questions_do_what_their_pages_say() -> anyhow::Result<()> {
    let postgres = PostgresServer::start();
    postgres.run("CREATE ROLE latchkey LOGIN").await;
    postgres.run("CREATE DATABASE latchkey OWNER latchkey").await;

    let mut tests = unittest(&["questions", "settings", "gateways"])?;
    output(tests.env("POSTGRES_PORT", postgres.port.to_string())).map(drop)
}
