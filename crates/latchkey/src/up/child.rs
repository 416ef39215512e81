//! A child process that stops with `latchkey up`, and whose output goes to the log of `up`.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, anyhow};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::task::JoinHandle;

/// A shell script that becomes the program. First it starts a background job, which waits on a copy
/// of standard input (descriptor 3), and stops the process group (`kill 0`) when that closes. The
/// kernel closes it also if this process is killed.
const GUARD: &str = r#"exec 3<&0; (read -r _ <&3; kill 0) >/dev/null 2>&1 & exec "$@" 3<&-"#;

/// How long a program may take to stop, before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(12);

pub(super) struct Child {
    name: &'static str,
    process: tokio::process::Child,
    /// The standard input of [`GUARD`]. Dropping it stops the process.
    guard: Option<ChildStdin>,
    logging: JoinHandle<()>,
}

/// Writes a line of the log.
pub(super) fn log(name: &str, text: &str) {
    let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    // Leave out the date: `2026-01-31T` has 11 bytes.
    crate::output::print_aside(&format!("{} {name:<7} {}\n", &time[11..], text.trim_end()));
}

/// A command for [`Child::start`]. It gets no settings from the environment, which may name a real
/// store.
pub(super) fn command(program: &Path) -> Command {
    let mut command = Command::new("/bin/sh");
    // In its own group, it does not get Ctrl-C before running requests have finished.
    command.args(["-c", GUARD, "sh"]).arg(program).process_group(0);
    for name in
        crate::config::process_variables().keys().filter(|name| name.starts_with("LATCHKEY_"))
    {
        command.env_remove(name);
    }
    command
}

impl Child {
    /// Starts it. `shorten` gets each line of its standard error.
    pub(super) fn start(
        name: &'static str,
        command: &mut Command,
        shorten: fn(&str) -> &str,
    ) -> Result<Self> {
        let started = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut process =
            started.with_context(|| format!("cannot start the {name} with /bin/sh"))?;

        let mut lines = BufReader::new(process.stderr.take().context("no output")?).split(b'\n');
        let logging = tokio::spawn(async move {
            while let Ok(Some(line)) = lines.next_segment().await {
                for line in shorten(&String::from_utf8_lossy(&line)).lines() {
                    log(name, line);
                }
            }
        });
        Ok(Self { name, guard: process.stdin.take(), process, logging })
    }

    pub(super) fn stdout(&mut self) -> Option<ChildStdout> {
        self.process.stdout.take()
    }

    /// Waits until it ends without being stopped.
    pub(super) async fn ended(&mut self) -> anyhow::Error {
        let status = match self.process.wait().await {
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        drop(self.guard.take());
        let _last_lines = (&mut self.logging).await;
        anyhow!("the {} has ended ({status}). See the log above", self.name)
    }

    pub(super) async fn stop(mut self) {
        drop(self.guard.take());
        if tokio::time::timeout(STOP_TIMEOUT, self.process.wait()).await.is_err() {
            let _gone = self.process.kill().await;
        }
    }
}
