//! The filter's work for one request, which `tests/cost/` counts in Wasmtime.

use std::process::Command;

use latchkey_harness::latchkey::Home;
use latchkey_tests::tools::{Tools, fetched, output};

#[test]
fn a_request_costs_the_filter_no_more_than_before() -> anyhow::Result<()> {
    let home = Home::default();
    let server = home.serve(&[], &[]);
    let mut count = Command::new("python3");
    count.env("PYTHONPATH", fetched(&["wasmtime"])?);
    count.args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/cost")]);
    output(count.arg(Tools::find()?.filter).arg(server.address.to_string())).map(drop)
}
