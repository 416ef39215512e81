//! Starts Redis or Valkey.

mod cluster;
mod server;

use std::fs;
use std::path::Path;
use std::process::Command;

pub use {cluster::Cluster, server::RedisServer};

/// The command that runs `program` on a loopback port, with its files in `data`.
///
/// # Errors
/// If `data` is not writable.
pub fn command(program: &Path, data: &Path, port: u16) -> anyhow::Result<Command> {
    // Sentinels need a file that they can write to.
    let file = data.join("redis.conf");
    fs::create_dir_all(data)?;
    fs::write(&file, "")?;
    let mut command = crate::tools::program(program);
    command.arg(file).args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
    command.args(["--save", "", "--repl-diskless-sync-delay", "0", "--dir"]).arg(data);
    Ok(command)
}
