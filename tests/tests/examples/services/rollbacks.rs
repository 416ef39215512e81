//! The files of `docs/services.md` let a rolled-back request run again, and no other request.
//! `rollbacks/run.py` has the cases, and sends them through `latchkey up`.

use std::path::Path;
use std::process::Command;

use latchkey_tests::manual::snippet;
use latchkey_tests::tools::{Tools, can_run, fetched, output, program};

use super::{EXAMPLES, PACKAGES, READ_COMMITTED, SCRIPTS};

/// Append the command of a shop. `name` is for its database.
async fn driver(name: &str) -> anyhow::Result<Command> {
    let (tools, packages) = (Tools::find()?, PACKAGES.folder()?);
    let scripts = Path::new(SCRIPTS).join("rollbacks");
    let database = READ_COMMITTED.create(name, &scripts).await;
    let modules = [packages.clone(), Path::new(EXAMPLES).join("rollbacks")];

    let mut driver = program(Path::new("python3"));
    driver.arg(scripts.join("run.py")).arg(tools.latchkey).arg(database);
    driver.current_dir(scripts).env("LATCHKEY_ENVOY", tools.envoy);
    driver.env("PYTHONPATH", std::env::join_paths(modules)?);
    driver.env("NODE_PATH", packages.join("node_modules"));
    // Compiled files make each start cheaper, and must stay out of the repository.
    driver.env("PYTHONPYCACHEPREFIX", packages.join("compiled"));
    driver.env_remove("PYTHONDONTWRITEBYTECODE");
    Ok(driver)
}

#[tokio::test]
async fn django_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    let mut driver = driver("django_rollbacks").await?;
    driver.env("SNIPPET", snippet("docs/services.md", "Django", "python")?);
    output(driver.args(["python3", "django_shop.py"])).map(drop)
}

#[tokio::test]
async fn express_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    let mut driver = driver("express_rollbacks").await?;
    driver.env("SNIPPET", snippet("docs/services.md", "Express", "js")?);
    output(driver.arg(fetched(&["node"])?).arg("express_shop.js")).map(drop)
}

/// Rails comes from Debian's packages, which `xtask/README.md` lists for a release.
#[tokio::test]
async fn rails_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    if !can_run(&["ruby", "-rrails", "-ractive_record", "-rpg", "-rpuma", "-e0"], "Rails") {
        return Ok(());
    }

    let mut driver = driver("rails_rollbacks").await?;
    driver.env("SNIPPET", snippet("docs/services.md", "Rails", "ruby")?);
    output(driver.env("RAILS_ENV", "production").args(["ruby", "rails_shop.rb"])).map(drop)
}

#[tokio::test]
async fn spring_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    let (java, classes) = (fetched(&["java"])?, tempfile::tempdir()?);
    let path = std::env::join_paths([&fetched(&["spring"])?.join("*"), classes.path()])?;
    let bean = snippet("docs/services.md", "Spring", "java")?;
    let shop = classes.path().join("SpringShop.java");
    std::fs::write(&shop, include_str!("rollbacks/SpringShop.java").replace("// SNIPPET", &bean))?;

    let mut javac = program(&java.with_file_name("javac"));
    javac.arg("-cp").arg(&path).arg("-d").arg(classes.path()).arg(shop);
    output(javac.arg(Path::new(EXAMPLES).join("rollbacks/Rollbacks.java")))?;

    let mut driver = driver("spring_rollbacks").await?;
    driver.arg(java).args(["-XX:TieredStopAtLevel=1", "-cp"]).arg(path);
    output(driver.arg("SpringShop")).map(drop)
}
