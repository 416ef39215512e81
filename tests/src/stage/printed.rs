//! What `latchkey envoy-config` prints for a stage. That takes an unoptimised program 0.2 s, and most stages differ
//! only in their ports. So a test program asks once, and fills in the ports.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::SocketAddr;

use anyhow::ensure;
use parking_lot::Mutex;

use super::gateway::Parts;
use super::rules::configuration;
use crate::tools::{output, program};

/// The flags with an address, each with the port that stands in for the real one. No real one is so low.
const ADDRESS_FLAGS: [(&str, u16); 3] = [("--listen", 101), ("--upstream", 102), ("--state", 103)];

/// The bootstrap of a gateway whose clients connect to `listen`.
pub(super) fn bootstrap(parts: &Parts<'_>, listen: SocketAddr) -> anyhow::Result<String> {
    /// By the command that has printed it.
    static PRINTED: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

    let addresses = ADDRESS_FLAGS.into_iter().zip([listen, parts.upstream, parts.state]);
    let mut print = program(parts.latchkey);
    print.arg("envoy-config").arg("--filter").arg(parts.tools.filter.canonicalize()?);
    for ((flag, stand_in), address) in addresses.clone() {
        print.arg(flag).arg(SocketAddr::new(address.ip(), stand_in).to_string());
    }
    if let Some(directory) = parts.state_tls {
        print.arg("--state-tls").arg(directory);
    }

    let mut printed = PRINTED.lock();
    let command = format!("{print:?}");
    if !printed.contains_key(&command) {
        let mut rules = tempfile::Builder::new().suffix(".json").tempfile()?;
        rules.write_all(configuration().to_string().as_bytes())?;
        printed.insert(command.clone(), output(print.arg("--config").arg(rules.path()))?);
    }
    let mut text = printed[&command].clone();
    for ((flag, stand_in), address) in addresses {
        let [from, to] = [stand_in, address.port()].map(|port| format!("port_value: {port} }}"));
        ensure!(text.contains(&from), "`latchkey envoy-config` has not printed the port of {flag}");
        text = text.replace(&from, &to);
    }
    Ok(text)
}
