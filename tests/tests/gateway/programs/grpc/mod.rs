//! Real gRPC-Web and Connect clients call a real gRPC service through Envoy. `calls.cjs` has the cases.

use std::process::Command;

use latchkey_tests::tools::{Tools, fetched, output};

const CASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/programs/grpc/calls.cjs");

#[test]
fn real_clients_get_what_each_status_code_means() -> anyhow::Result<()> {
    let tools = Tools::find()?;
    let mut node = Command::new(fetched(&["node"])?);
    node.env("NODE_PATH", fetched(&["grpc"])?.join("node_modules"));
    node.arg(CASES).arg(&tools.latchkey).arg(&tools.filter).arg(&tools.envoy);
    output(&mut node).map(drop)
}
