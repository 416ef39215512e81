//! The commands on the manual's pages work, and print what the pages show. `tests/pages/` runs them.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use latchkey_tests::manual::{ROOT, pages};
use latchkey_tests::tools::{self, Tools, can_run, fetched, output, program};

const SUMMARY: &str = include_str!("../../../docs/SUMMARY.md");
const CONTRIBUTING: &str = include_str!("../../../CONTRIBUTING.md");

const NAMESPACES: [&str; 8] =
    ["unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--fork", "true"];

/// Programs that a page may use. They are only fetched for such a page.
const FETCHED: [&str; 3] = ["jq", "redis-cli", "sqlite3"];

/// Defines a test for each entry. An entry with several pages is a walk: each page goes on where
/// the one before has ended. Keep an entry on one line: `last_release` and `inventory.py` read it.
macro_rules! tested_pages {
    ($($test:ident: $walk:literal,)*) => {
        $(
            #[test]
            fn $test() -> anyhow::Result<()> {
                follow_in(Path::new(ROOT), &files_of($walk)).map(drop)
            }
        )*
    };
}

tested_pages! {
    readme: "README.md",
    go_live: "docs/go-live.md",
    access: "docs/access.md",
    api: "docs/api.md",
    asking: "docs/asking.md",
    backups: "docs/backups.md",
    changes: "docs/changes.md",
    envoy_files: "docs/envoy-files.md",
    envoy_gateway: "docs/envoy-gateway.md",
    events: "docs/events.md",
    filter: "docs/filter.md",
    identify: "docs/identify.md",
    install: "docs/install.md",
    istio: "docs/istio.md",
    kubernetes: "docs/kubernetes.md",
    observe: "docs/observe.md",
    performance: "docs/performance.md",
    protocols: "docs/protocols.md",
    recipes: "docs/recipes.md",
    rules: "docs/rules.md",
    security: "docs/security.md",
    services: "docs/services.md",
    settling: "docs/settling.md",
    shops: "docs/shops.md",
    status: "docs/status.md",
    stores: "docs/stores.md",
    stuck_keys: "docs/stuck-keys.md",
    troubleshooting: "docs/troubleshooting.md",
    tutorial: "docs/tutorial.md",
    upgrading: "docs/upgrading.md",
}

fn files_of(walk: &str) -> Vec<PathBuf> {
    walk.split(' ').map(|page| Path::new(ROOT).join(page)).collect()
}

/// Runs the page's commands. Returns false if this machine cannot.
fn follow(page: &Path) -> anyhow::Result<bool> {
    follow_in(Path::new(ROOT), &[page.to_owned()])
}

/// The same for a walk, with the runner, the fixtures and the examples of the checkout in `root`.
pub(crate) fn follow_in(root: &Path, walk: &[PathBuf]) -> anyhow::Result<bool> {
    if !can_run(&NAMESPACES, "the commands of a page") {
        return Ok(false);
    }
    let text = walk.iter().map(std::fs::read_to_string).collect::<Result<String, _>>()?;
    let (tools, links) = (Tools::find()?, tempfile::tempdir()?);
    let mut programs =
        vec![("latchkey", tools.latchkey), ("envoy", tools.envoy), ("payments", tools.payments)];
    for name in FETCHED.into_iter().filter(|name| text.contains(name)) {
        programs.push((name, fetched(&[name])?));
    }
    if text.contains("<!-- test: redis") {
        programs.push(("redis-server", tools::redis_server()?));
    }
    for (name, file) in programs {
        symlink(file.canonicalize()?, links.path().join(name))?;
    }
    let mut path = vec![links.path().to_owned()];
    if text.contains("<!-- test: postgres") {
        let postgres = tools::postgres()?.canonicalize()?;
        path.push(postgres.parent().context("Postgres is in no folder")?.to_owned());
    }
    path.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));

    let mut runner = program(Path::new("python3"));
    runner.arg(root.join("tests/pages/run.py")).args(walk);
    output(runner.env("PATH", std::env::join_paths(path)?))?;
    Ok(true)
}

/// The file names that a page links to.
fn listed(page: &str) -> Vec<&str> {
    page.split("](").skip(1).filter_map(|rest| rest.split(')').next()).collect()
}

fn in_docs(name: &str) -> PathBuf {
    Path::new(ROOT).join("docs").join(name)
}

#[test]
fn every_page_is_in_the_contents_once_or_has_its_link_outside_the_menu() -> anyhow::Result<()> {
    assert!(listed(CONTRIBUTING).contains(&"docs/architecture.md"));
    let contents: Vec<_> =
        listed(SUMMARY).into_iter().chain(["architecture.md"]).map(in_docs).collect();
    let mut wrong: Vec<_> = pages()?.into_iter().map(|(file, _)| file).collect();
    wrong.retain(|file| file.starts_with(in_docs("")) && !file.ends_with("SUMMARY.md"));
    wrong.retain(|file| contents.iter().filter(|it| *it == file).count() != 1);
    assert!(wrong.is_empty(), "list these once in docs/SUMMARY.md: {wrong:#?}");
    Ok(())
}

#[test]
fn a_page_that_is_wrong_fails_with_the_reason() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let page = folder.path().join("page.md");
    let console = |lines: &str| format!("```console\n{lines}\n```\n");
    let new_id = "$ cat /proc/sys/kernel/random/uuid\n0b1c2d3e-0000-4000-8000-00000000000a";

    std::fs::write(&page, console(&format!("{new_id}\n$ seq 3\n1\n...")))?;
    if !follow(&page)? {
        return Ok(());
    }
    for (text, reason) in [
        (console("$ echo 201\n409"), "is not printed"),
        (console("$ seq 2\n1"), "prints more"),
        (console("$ false"), "exits with 1"),
        (console(&format!("{new_id}\n{new_id}")), "is not printed"),
        ("```sh\nno-such-program apply\n```\n".to_owned(), "exits with 127"),
        ("```text\n$ true\n```\n".to_owned(), "Mark it as `console`"),
        (format!("<!-- test: skip -->\n{}", console("$ false")), "Say why"),
        (format!("<!-- test: fails -->\n{}", console("$ true")), "none does"),
        (format!("<!-- test: background -->\n{}", console("$ true\nready")), "has ended"),
    ] {
        std::fs::write(&page, &text)?;
        let error = format!("{:#}", follow(&page).expect_err(&text));
        assert!(error.contains(reason), "{text}: {error}");
    }
    Ok(())
}
