//! Creates Latchkey's schema in Postgres at the first start, and checks its version and the user's
//! privileges at each start.

use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error, SimpleQueryRow};

use super::error::{cannot_connect, reason};
use super::request::{Request, Script};
use crate::StoreError;

/// The script that creates the schema. It calls the schema [`NAME_IN_SCRIPT`].
const SCHEMA: &str = include_str!("schema.sql");
const NAME_IN_SCRIPT: &str = "latchkey";

const VERSION: &str = "1";

/// Creates the schema if it is missing, and checks its version and the user's privileges. With
/// `must_exist`, a missing schema is an error instead.
pub(super) async fn prepare(
    client: &Client,
    schema: &str,
    must_exist: bool,
) -> Result<(), StoreError> {
    let mut selected = select_version(client, schema).await;
    if selected.as_ref().is_err_and(|error| error.code() == Some(&SqlState::UNDEFINED_TABLE)) {
        if must_exist {
            return Err(StoreError::Absent);
        }
        selected = create_and_select_version(client, schema).await;
    }

    let rows = match selected {
        Ok(rows) => rows,
        Err(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
            return Err(missing_rights(client, schema, &reason(&error)).await);
        }
        Err(error) => return Err(cannot_connect(&error)),
    };
    // The script inserts exactly one version. A dump that is restored into existing tables adds a
    // second row, and a restore that has not ended leaves the table empty.
    let [row] = &rows[..] else {
        return Err(StoreError::Unfit(format!(
            "a dump was restored into tables that already existed, or its restore has not ended. \
             Keys may be missing. Stop all servers, run \
             `ALTER SCHEMA {schema} RENAME TO {schema}_spoiled`, and restore the dump again"
        )));
    };

    match row.get(0).unwrap_or_default() {
        VERSION => check_rights(client, schema).await,
        other => Err(StoreError::Unfit(format!(
            "the schema `{schema}` has version {other}, and this Latchkey needs {VERSION}. Use the \
             Latchkey that created it, or another schema with the option `schema`"
        ))),
    }
}

async fn select_version(client: &Client, schema: &str) -> Result<Vec<SimpleQueryRow>, Error> {
    // A stricter isolation level takes its snapshot before it looks for the table. It could then
    // find the table that another server has just created, but not the row in it.
    let select = Script(format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
         SELECT version FROM {schema}.schema_version"
    ));
    select.run(client).await
}

async fn create_and_select_version(
    client: &Client,
    schema: &str,
) -> Result<Vec<SimpleQueryRow>, Error> {
    // The URL's option `schema` can choose another name than the script has.
    let script = SCHEMA.replace(NAME_IN_SCRIPT, schema);
    let created = client.batch_execute(&script).await;

    // Read the version even if creating the schema failed: another server may have created it at
    // the same time.
    let selected = select_version(client, schema).await;
    match (created, selected) {
        // The schema is still missing, and only the first error says why.
        (Err(creation_error), Err(_)) => Err(creation_error),
        (_, selected) => selected,
    }
}

/// Builds an error that shows the `GRANT` statement for the privileges that the Postgres user
/// lacks. The statement needs no superuser, since managed services have none.
async fn missing_rights(client: &Client, schema: &str, why: &str) -> StoreError {
    let select = format!(
        "SELECT CASE
             WHEN to_regnamespace('{schema}') IS NULL
             THEN format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user)
             WHEN NOT EXISTS (SELECT FROM pg_tables WHERE schemaname = '{schema}' \
                 AND tablename = 'entries')
             THEN format('GRANT USAGE, CREATE ON SCHEMA {schema} TO %I', current_user)
             ELSE format('GRANT USAGE ON SCHEMA {schema} TO %I; ', current_user)
               || format('GRANT SELECT, INSERT, UPDATE, DELETE \
                 ON ALL TABLES IN SCHEMA {schema} TO %I', current_user)
         END"
    );

    match client.query_typed_one(&select, &[]).await {
        Ok(row) => StoreError::Unfit(format!(
            "cannot use the schema `{schema}`: {why}. Ask an administrator to run `{}`",
            row.get::<_, &str>(0)
        )),
        Err(error) => cannot_connect(&error),
    }
}

async fn check_rights(client: &Client, schema: &str) -> Result<(), StoreError> {
    let select = format!(
        "SELECT bool_and(has_table_privilege('{schema}.entries', it))
         FROM unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS it"
    );
    let row = client.query_typed_one(&select, &[]).await.map_err(|error| cannot_connect(&error))?;
    if row.get(0) {
        return Ok(());
    }
    Err(missing_rights(client, schema, "this user may not change its tables").await)
}
