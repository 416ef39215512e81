//! The files of `docs/rollbacks.md` let a rolled-back request run again, and no other request.
//! `rollbacks/run.py` has the cases, and sends them through `latchkey up`.

use std::path::Path;

use latchkey_tests::tools::{Tools, fetched, output, program};

use super::{EXAMPLES, PACKAGES, READ_COMMITTED, SCRIPTS};

/// `interpreter` runs the file `shop`. `name` is for its database.
async fn check_shop(name: &str, interpreter: &Path, shop: &str) -> anyhow::Result<()> {
    let (tools, packages) = (Tools::find()?, PACKAGES.folder()?);
    let scripts = Path::new(SCRIPTS).join("rollbacks");
    let database = READ_COMMITTED.create(name, &scripts).await;
    let modules = [packages.clone(), Path::new(EXAMPLES).join("rollbacks")];

    let mut driver = program(Path::new("python3"));
    driver.arg(scripts.join("run.py")).arg(tools.latchkey).arg(database);
    driver.arg(interpreter).arg(scripts.join(shop)).env("LATCHKEY_ENVOY", tools.envoy);
    driver.env("PYTHONPATH", std::env::join_paths(modules)?);
    driver.env("NODE_PATH", packages.join("node_modules"));
    // Compiled files make each start cheaper, and must stay out of the repository.
    driver.env("PYTHONPYCACHEPREFIX", packages.join("compiled"));
    output(driver.env_remove("PYTHONDONTWRITEBYTECODE")).map(drop)
}

#[tokio::test]
async fn django_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    check_shop("django_rollbacks", Path::new("python3"), "django_shop.py").await
}

#[tokio::test]
async fn express_marks_only_a_rolled_back_request_as_not_done() -> anyhow::Result<()> {
    let node = fetched(&[PACKAGES.node])?;
    check_shop("express_rollbacks", &node, "express_shop.js").await
}
