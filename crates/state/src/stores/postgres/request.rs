//! Requests to Postgres: one statement with parameters, or a script of several. Each takes one
//! round trip.

use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Error, Row, SimpleQueryMessage, SimpleQueryRow};

/// A value for a statement.
pub(super) type Parameter = (Box<dyn ToSql + Sync + Send>, Type);

pub(super) fn parameter(value: impl ToSql + Sync + Send + 'static, kind: Type) -> Parameter {
    (Box::new(value), kind)
}

pub(super) trait Request: Send + Sync + 'static {
    type Row: Send + 'static;

    fn run(&self, client: &Client) -> impl Future<Output = Result<Vec<Self::Row>, Error>> + Send;
}

/// One statement with its parameters.
pub(super) struct Statement {
    pub(super) text: String,
    pub(super) parameters: Vec<Parameter>,
}

/// Several statements without parameters. They are one transaction, so `SET LOCAL` holds for all of
/// them (Postgres' manual, "Multiple Statements in a Simple Query").
pub(super) struct Script(pub(super) String);

impl Request for Statement {
    type Row = Row;

    async fn run(&self, client: &Client) -> Result<Vec<Row>, Error> {
        let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> = Vec::new();
        for (value, kind) in &self.parameters {
            parameters.push((&**value, kind.clone()));
        }
        client.query_typed(&self.text, &parameters).await
    }
}

impl Request for Script {
    type Row = SimpleQueryRow;

    async fn run(&self, client: &Client) -> Result<Vec<SimpleQueryRow>, Error> {
        let mut rows = Vec::new();
        for message in client.simple_query(&self.0).await? {
            if let SimpleQueryMessage::Row(row) = message {
                rows.push(row);
            }
        }
        Ok(rows)
    }
}
