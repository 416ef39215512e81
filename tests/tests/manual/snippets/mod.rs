//! The rules, settings and proxies' lines that a reader copies do what their pages say.
//! The Python modules next to this file take them from the pages, and try them through Envoy.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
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

/// A `PYTHONPATH` that has these `modules` too.
fn with_pages(modules: PathBuf) -> anyhow::Result<OsString> {
    Ok(std::env::join_paths([Path::new(ROOT).join("tests/pages"), modules])?)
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
fn caddy_repeats_no_request_by_default() -> anyhow::Result<()> {
    output(unittest(&["caddy"])?.env("CADDY", fetched(&["caddy"])?)).map(drop)
}

/// HAProxy comes from Debian's package, which `xtask/README.md` lists for a release.
#[test]
fn haproxy_repeats_no_request() -> anyhow::Result<()> {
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
fn the_first_rule_fits_an_ordinary_api_also_one_that_checks_its_own_tokens() -> anyhow::Result<()> {
    output(&mut unittest(&["first_rule", "own_tokens"])?).map(drop)
}

#[test]
fn a_rule_can_ask_a_django_that_insists_on_https() -> anyhow::Result<()> {
    let modules = with_pages(fetched(&["services"])?)?;
    output(unittest(&["django_login"])?.env("PYTHONPATH", modules)).map(drop)
}

#[test]
fn gitea_goes_live_unchanged_and_a_lookup_resolves_what_it_has_done() -> anyhow::Result<()> {
    let mut test = unittest(&["lookups.Applications.test_gitea"])?;
    output(test.env("GITEA", fetched(&["gitea"])?)).map(drop)
}

#[test]
#[ignore = "builds PocketBase"]
fn pocketbase_goes_live_unchanged_and_a_lookup_resolves_what_it_has_done() -> anyhow::Result<()> {
    let mut test = unittest(&["lookups.Applications.test_pocketbase"])?;
    output(test.env("POCKETBASE", fetched(&["pocketbase"])?)).map(drop)
}

#[test]
fn a_422_says_what_differs_and_observing_what_would_break() -> anyhow::Result<()> {
    output(&mut unittest(&["explanations"])?).map(drop)
}

#[test]
fn the_smallest_rule_leaks_and_repeats_nothing() -> anyhow::Result<()> {
    output(&mut unittest(&["defaults", "charsets"])?).map(drop)
}

#[test]
fn real_sdks_get_the_result_of_a_slow_request_under_the_first_rule() -> anyhow::Result<()> {
    let libraries = fetched(&["libraries"])?;
    let mut tests = unittest(&["sdks"])?;
    tests.env("NODE", fetched(&["node"])?).env("NODE_PATH", libraries.join("node_modules"));
    output(tests.env("PYTHONPATH", with_pages(libraries)?)).map(drop)
}

#[test]
fn responses_fit_the_openapi_components_of_the_clients_page() -> anyhow::Result<()> {
    // The tools for Kubernetes' manifests include a reader of YAML, and a validator of JSON Schema.
    let modules = with_pages(fetched(&["kubernetes"])?)?;
    output(unittest(&["contract"])?.env("PYTHONPATH", modules)).map(drop)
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
