//! Lets commands use a running `latchkey up`, the local all-in-one gateway, if nothing names
//! another server or store.
//!
//! A server at the default address and a store in the default directory come first, because
//! commands without flags have always used them.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::time::Duration;

use crate::config::{Variables, has_own_store};
use crate::environment;
use crate::output::print_aside;
use crate::running_up::RunningUp;

const DEFAULT_ADMIN: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 7072));

/// The variables that name a store.
const STORE_VARIABLES: [&str; 3] = ["LATCHKEY_STORE", "LATCHKEY_DATA_DIR", "LATCHKEY_CONFIG"];

/// The admin API for a command without `--server`.
pub(crate) fn server() -> String {
    let running = RunningUp::all();
    let is_listening =
        || TcpStream::connect_timeout(&DEFAULT_ADMIN, Duration::from_secs(1)).is_ok();
    let address = match running.as_slice() {
        [] => DEFAULT_ADMIN,
        [up] if up.admin == DEFAULT_ADMIN || !is_listening() => up.admin,
        others => {
            for up in others.iter().filter(|up| up.admin != DEFAULT_ADMIN) {
                print_aside(&format!(
                    "Using the server at {DEFAULT_ADMIN}. For the `latchkey up` in {}, pass \
                     --server http://{}.\n",
                    up.data_dir.display(),
                    up.admin
                ));
            }
            DEFAULT_ADMIN
        }
    };
    format!("http://{address}")
}

/// `variables`, with the data directory and the secrets of the running `up`. For a command without
/// flags for its store.
pub(crate) fn store_variables(mut variables: Variables) -> Variables {
    if STORE_VARIABLES.iter().any(|name| variables.contains_key(*name)) {
        return variables;
    }

    match RunningUp::all().as_slice() {
        [up] if !has_own_store(&variables) => {
            variables.insert("LATCHKEY_DATA_DIR".to_owned(), up.data_dir.display().to_string());

            let secrets = environment::read(&up.data_dir.join(environment::FILE), &up.secret_names);
            if let Some(secrets) = secrets
                && !variables.contains_key("LATCHKEY_SECRET_FILE")
            {
                variables.entry("LATCHKEY_SECRET".to_owned()).or_insert(secrets.join(" "));
            }
        }
        others => {
            for up in others {
                print_aside(&format!(
                    "Using the default store. For the running `latchkey up`, pass --data-dir {}.\n",
                    up.data_dir.display()
                ));
            }
        }
    }
    variables
}
