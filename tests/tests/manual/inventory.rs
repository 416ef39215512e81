//! Each block of the manual runs in a test, or says why not. `tests/pages/inventory.py` finds out.

use std::fs;
use std::path::Path;

use latchkey_tests::manual::ROOT;
use latchkey_tests::tools::{output, program};

fn inventory(root: &Path) -> anyhow::Result<String> {
    let script = Path::new(ROOT).join("tests/pages/inventory.py");
    output(program(Path::new("python3")).arg(script).arg(root))
}

/// The inventory of a repository with only a README and one file of tests.
fn inventory_of(blocks: &str, tests: &str) -> anyhow::Result<String> {
    let root = tempfile::tempdir()?;
    let folder = root.path().join("tests/tests/manual");
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("pages.rs"), tests)?;
    fs::write(root.path().join("README.md"), format!("# Pay\n{blocks}"))?;
    inventory(root.path())
}

#[test]
fn every_block_runs_in_a_test_or_is_skipped_with_a_reason() -> anyhow::Result<()> {
    inventory(Path::new(ROOT)).map(drop)
}

#[test]
fn a_block_counts_as_run_only_if_a_test_takes_it_from_its_page() -> anyhow::Result<()> {
    let (rule, command) = ("```json\n{}\n```\n", "```sh\ntrue\n```\n");
    let call = "snippet(\"README.md\", \"Pay\", \"json\")";
    let walk = "    readme: \"README.md\",";

    inventory_of(rule, call)?;
    inventory_of(command, walk)?;
    inventory_of(&format!("<!-- test: skip It is output. -->\n{rule}"), "")?;

    for (blocks, tests, reason) in [
        (rule, walk, "No test runs this block"),
        (rule, &format!("// {call}"), "No test runs this block"),
        (&format!("<!-- test: elsewhere -->\n{command}"), walk, "No test runs this block"),
        (command, "", "Add the page"),
        (&format!("<!-- test: skip -->\n{rule}"), "", "Say why"),
        (&rule.repeat(2), call, "has 2 json blocks"),
        ("", call, "has 0 json blocks"),
    ] {
        let error = inventory_of(blocks, tests).expect_err(blocks).to_string();
        assert!(error.contains(reason), "{blocks}: {error}");
    }
    Ok(())
}
