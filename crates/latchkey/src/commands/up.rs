//! `latchkey up`: runs the server and Envoy on this machine. Its arguments and its work are in
//! [`crate::up`].

use std::process::ExitCode;

use anyhow::Context as _;

use crate::output::print_aside;
use crate::up::{self, UpArguments};

pub(crate) const HELP: &str = "\
Examples:
  latchkey up
  latchkey up --upstream 127.0.0.1:8080
  latchkey up --upstream 127.0.0.1:8080 --path /payments --once-per body:order.id
  latchkey up --upstream 127.0.0.1:8080 --path '/carts/{cart}/pay' --once-per path:cart --credential header:authorization
  latchkey up --upstream 127.0.0.1:8080 --path /checkout/place-order --one-at-a-time cookie:sessionid
  latchkey up --upstream 127.0.0.1:8080 --config filter.json";

pub(crate) fn run(arguments: &UpArguments) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.context("cannot start the runtime");
    match runtime.and_then(|runtime| runtime.block_on(up::run(arguments))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_aside(&format!("latchkey: {error:#}\n"));
            ExitCode::FAILURE
        }
    }
}
