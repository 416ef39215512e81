//! The code of `docs/services.md` pays once. Its Rust blocks are tests of the inbox.

mod ask_test;
mod deploys;
mod orders;
mod page;
mod rollbacks;
mod rust;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use latchkey_harness::postgres::PostgresServer;

use crate::tools::Packages;

/// The versions that the page names.
const PACKAGES: Packages = Packages { libraries: "services" };

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples");
const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/examples/services");

/// All tests share it, and its watchdog ends it.
static POSTGRES: LazyLock<PostgresServer> = LazyLock::new(PostgresServer::start);

/// Only a test that hangs waits this long.
const DEADLINE: Duration = Duration::from_secs(240);

#[derive(Clone, Copy, Debug)]
enum Database {
    Sqlite,
    /// With this isolation level.
    Postgres(&'static str),
}

const SQLITE: Database = Database::Sqlite;
const READ_COMMITTED: Database = Database::Postgres("read committed");
const REPEATABLE_READ: Database = Database::Postgres("repeatable read");
const SERIALIZABLE: Database = Database::Postgres("serializable");

impl Database {
    /// Creates an empty database, and returns its path or URL.
    async fn create(self, name: &str, folder: &Path) -> String {
        let Self::Postgres(level) = self else {
            return folder.join(format!("{name}.sqlite")).display().to_string();
        };
        POSTGRES.run(&format!("CREATE DATABASE {name}")).await;
        let isolation = format!("SET default_transaction_isolation = '{level}'");
        POSTGRES.run(&format!("ALTER DATABASE {name} {isolation}")).await;
        format!("postgres://postgres@127.0.0.1:{}/{name}", POSTGRES.port)
    }
}

/// Runs a Python or JavaScript file that can import the examples.
fn script(file: &Path) -> anyhow::Result<Command> {
    let is_python = file.extension().is_some_and(|extension| extension == "py");
    let mut command = if is_python { PACKAGES.python()? } else { PACKAGES.node()? };
    let path = std::env::join_paths([PACKAGES.folder()?, PathBuf::from(EXAMPLES)])?;
    // Compiled files make each start cheaper, and must stay out of the repository.
    let cache = PACKAGES.folder()?.join("compiled");
    command.env("PYTHONPATH", path).env("PYTHONPYCACHEPREFIX", cache);
    command.env_remove("PYTHONDONTWRITEBYTECODE").arg(file);
    Ok(command)
}

/// Runs a script of checks on a new database.
async fn check(file: &str, database: Database, name: &str, argument: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut command = tokio::process::Command::from(script(&Path::new(SCRIPTS).join(file))?);
    command.arg(database.create(name, folder.path()).await).arg(argument).kill_on_drop(true);
    let output = tokio::time::timeout(DEADLINE, command.output()).await.context("it hangs")??;
    let text = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&text));
    Ok(())
}

macro_rules! checks {
    ($($name:ident: $file:literal, $database:expr, $argument:expr;)*) => {$(
        #[tokio::test]
        async fn $name() -> anyhow::Result<()> {
            check($file, $database, stringify!($name), $argument).await
        }
    )*};
}

checks! {
    sqlite3_is_safe: "checks.py", SQLITE, "driver";
    a_psycopg_connection_is_safe: "checks.py", READ_COMMITTED, "driver";
    a_psycopg_pool_is_safe: "checks.py", SERIALIZABLE, "pool";
    django_is_safe_on_sqlite: "checks.py", SQLITE, "django";
    django_is_safe_on_postgres: "checks.py", REPEATABLE_READ, "django";
    sqlalchemy_is_safe_on_sqlite: "checks.py", SQLITE, "sqlalchemy";
    sqlalchemy_is_safe_on_postgres: "checks.py", SERIALIZABLE, "sqlalchemy";
    node_is_safe_on_sqlite: "checks.js", SQLITE, "";
    node_is_safe_on_postgres: "checks.js", REPEATABLE_READ, "";
    sqlite3_answers_questions: "questions.py", SQLITE, "driver";
    a_psycopg_connection_answers_questions: "questions.py", READ_COMMITTED, "driver";
    a_psycopg_pool_answers_questions: "questions.py", SERIALIZABLE, "pool";
    django_answers_questions_on_sqlite: "questions.py", SQLITE, "django";
    django_answers_questions_on_postgres: "questions.py", REPEATABLE_READ, "django";
    sqlalchemy_answers_questions_on_sqlite: "questions.py", SQLITE, "sqlalchemy";
    sqlalchemy_answers_questions_on_postgres: "questions.py", SERIALIZABLE, "sqlalchemy";
    node_answers_questions_on_sqlite: "questions.js", SQLITE, "";
    node_answers_questions_on_postgres: "questions.js", REPEATABLE_READ, "";
    only_a_final_status_at_the_provider_decides_a_question: "provider.py", SQLITE, "";
    the_sql_files_run_on_sqlite: "sql.py", SQLITE, EXAMPLES;
    the_sql_files_run_on_postgres: "sql.py", READ_COMMITTED, EXAMPLES;
}

#[test]
fn the_page_names_the_versions_that_run() {
    let page = include_str!("../../../../docs/services.md");
    let pins = concat!(
        include_str!("../../../../xtask/pins/services.pip.txt"),
        include_str!("../../../../xtask/pins/services.npm/package.json"),
        include_str!("../../../../xtask/pins/node.conda.txt"),
    );
    for (before_version, name) in [
        ("\ndjango==", "Django"),
        ("/nodejs-", "Node.js"),
        ("\npsycopg==", "psycopg"),
        ("\nsqlalchemy==", "SQLAlchemy"),
        ("\"pg\": \"", "pg"),
    ] {
        let (_, version) = pins.split_once(before_version).expect(name);
        let named = format!("{name} {}", version.split('.').take(2).collect::<Vec<_>>().join("."));
        assert!(page.contains(&named), "the page does not name {named}");
    }
}
