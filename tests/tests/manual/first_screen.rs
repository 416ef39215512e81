//! The commands on the README's first screen. In CI, this checkout is a fresh clone.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use latchkey_tests::browser::Browser;
use latchkey_tests::manual::{ROOT, snippet};
use latchkey_tests::processes::{Process, Watchdog};
use latchkey_tests::tools::{output, program};
use latchkey_tests::wait::DEADLINE;

const README: &str = include_str!("../../../README.md");
const CI: &str = include_str!("../../../.ci/run");
const SCREEN_LINES: usize = 25;

fn shell(command: &str) -> Command {
    let mut shell = program(Path::new("sh"));
    shell.current_dir(ROOT).args(["-c", &format!("exec {command}")]);
    shell
}

/// Pays in the demo's shop, and then follows its link to a second tab.
#[tokio::main]
async fn check_second_tab_is_stopped(shop: &str) -> anyhow::Result<()> {
    let browser = Browser::start().await?;
    let page = browser.page().await?;
    page.goto(shop).await?;
    page.click("#pay").await?;
    page.sees_named("#total", "You pressed Pay once, and paid €12.").await?;
    page.sees("#tab").await?;
    let first_key = page.text("#key").await?;
    let link = page.evaluate("document.getElementById('tab').href").await?;

    page.goto(link.as_str().context("no link")?).await?;
    assert_ne!(page.text("#key").await?, first_key);
    page.click("#pay").await?;
    let is_stopped = "/Latchkey replayed|already paid|409/.test(document.getElementById('responses').textContent)";
    page.until("the second tab is stopped", is_stopped).await.map(drop)
}

/// The test of the README's page goes on from `latchkey up`.
fn check_use_it_starts_the_demos_program() -> anyhow::Result<()> {
    // CI builds outside the clone.
    let clone = tempfile::tempdir()?;
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().context("no target folder")?;
    std::os::unix::fs::symlink(target, clone.path().join("target"))?;
    let script = snippet("README.md", "Use it", "sh")?;
    let (preparation, _) = script.split_once("latchkey up").context("no `latchkey up`")?;
    let mut find = program(Path::new("sh"));
    find.current_dir(&clone).args(["-ec", &format!("{preparation}command -v latchkey")]);
    let found = Path::new(output(&mut find)?.trim()).canonicalize()?;
    assert_eq!(found, target.join("debug/latchkey").canonicalize()?);
    Ok(())
}

#[test]
fn the_first_screen_leads_to_a_replay() -> anyhow::Result<()> {
    let screen: String = README.split_inclusive('\n').take(SCREEN_LINES).collect();
    let commands = snippet("README.md", "Try it", "sh")?;
    assert!(screen.contains(&commands), "the commands are not on the first screen");
    let commands = commands.lines().filter_map(|it| it.split('#').next()).map(str::trim);
    let (in_ci, others): (Vec<_>, Vec<_>) = commands
        .partition(|it| CI.lines().any(|line| line.trim().strip_prefix("step ") == Some(*it)));
    assert_eq!((in_ci, others.len()), (vec!["cargo xtask test"], 1));

    let folder = tempfile::tempdir()?.keep();
    let watchdog = Watchdog::start(&folder, false)?;
    let mut demo = Process::start("demo", &mut shell(others[0]), &folder, &watchdog)?;
    // No deadline, since it may have to compile. Each step of the demo has its own.
    while !demo.log()?.contains("demo --check") {
        demo.check_alive()?;
        std::thread::sleep(Duration::from_millis(200));
    }
    let (shown, promised) = (demo.log()?, "Latchkey prevented 20 double charges");
    assert!(screen.contains(promised) && shown.contains(promised), "{shown}");
    assert!(shown.contains("idempotency-order-completed"), "no second tab: {shown}");
    let (_, rest) = shown.split_once("is a replay.\n").context("no command to pay")?;
    let pay = rest.split("\n\n").next().unwrap_or_default();
    let replayed = [output(&mut shell(pay))?, output(&mut shell(pay))?]
        .map(|it| it.contains("idempotent-replayed: true"));
    assert_eq!(replayed, [false, true]);
    let (_, shop) = shown.split_once("Press Pay twice at ").context("no shop")?;
    check_second_tab_is_stopped(shop.lines().next().unwrap_or_default())?;
    check_use_it_starts_the_demos_program()?;
    demo.terminate(DEADLINE).map(drop)
}
