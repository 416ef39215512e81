//! A pool of Chromium processes that the tests of one program reuse.
//!
//! A test has its Chromium alone, so no other test takes its focus or writes to its clipboard meanwhile.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use parking_lot::Mutex;

use crate::processes::{Process, Watchdog};
use crate::tools::{chromium, program};
use crate::wait::until;

/// Where Chromium writes the address of its developer tools, in its folder.
const ADDRESS_FILE: &str = "DevToolsActivePort";

/// Chromium's flags. Its sandbox does not work for root in a container, and it only loads the
/// tests' pages. It calls no other host, and needs no display and little shared memory.
const FLAGS: [&str; 16] = [
    "--headless=new",
    "--remote-debugging-port=0",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--no-default-browser-check",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-domain-reliability",
    "--disable-extensions",
    "--disable-sync",
    "--disable-search-engine-choice-screen",
    // Tests have authorities of their own.
    "--ignore-certificate-errors",
    // A page that is behind another is throttled, and tests have several.
    "--disable-renderer-backgrounding",
    "--disable-background-timer-throttling",
];

static IDLE: Mutex<Vec<Chromium>> = Mutex::new(Vec::new());

/// A running Chromium. It ends when it is dropped, or with this program.
pub(super) struct Chromium {
    /// The web socket of its developer tools.
    pub(super) address: String,
    // Dropped before the process, whose watchdog removes the folder.
    _group: GroupGuard,
    pub(super) process: Process,
}

/// Kills a process group when it is dropped, or when this program ends in any way.
///
/// The watchdog kills only Chromium itself, whose children would go on writing to the folder.
struct GroupGuard(Child);

// === impl Chromium ===

impl Chromium {
    /// An idle Chromium, or a new one if all are in use.
    pub(super) async fn take() -> anyhow::Result<Self> {
        loop {
            let idle = IDLE.lock().pop();
            let Some(mut chromium) = idle else { return Self::start().await };
            if chromium.process.check_alive().is_ok() {
                return Ok(chromium);
            }
        }
    }

    pub(super) fn give_back(self) {
        IDLE.lock().push(self);
    }

    async fn start() -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("latchkey-chromium-").tempdir()?.keep();
        let watchdog = Watchdog::start(&folder, false)?;
        let mut command = program(&chromium()?);
        command.args(FLAGS).arg(format!("--user-data-dir={}", folder.display()));
        command.arg("about:blank").current_dir(&folder);
        let mut process = Process::start("chromium", &mut command, &folder, &watchdog)?;
        let group = GroupGuard::start(&process)?;
        let address = address(&mut process, &folder.join(ADDRESS_FILE)).await?;
        Ok(Self { address, _group: group, process })
    }
}

async fn address(process: &mut Process, file: &Path) -> anyhow::Result<String> {
    let file: PathBuf = file.to_path_buf();
    let mut ended = None;
    let waited = until("Chromium says where its developer tools are", async || {
        if let Err(error) = process.check_alive() {
            ended = Some(error);
            return Ok(Some(String::new()));
        }
        let text = tokio::fs::read_to_string(&file).await?;
        // It may be read before all of it is written.
        let mut lines = text.lines();
        Ok(match (lines.next(), lines.next()) {
            (Some(port), Some(path)) if !path.is_empty() => {
                Some(format!("ws://127.0.0.1:{port}{path}"))
            }
            _ => None,
        })
    })
    .await;
    match ended {
        Some(error) => Err(error),
        None => waited.with_context(|| process.log_end()),
    }
}

// === impl GroupGuard ===

impl GroupGuard {
    fn start(leader: &Process) -> anyhow::Result<Self> {
        // The script joins the group, so the group's id cannot pass to other processes.
        let group = i32::try_from(leader.pid())?;
        let script = Command::new("sh")
            .args(["-c", &format!("read -r line; kill -s KILL -- -{group}")])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(group)
            .spawn()
            .with_context(|| format!("cannot watch Chromium's group:\n{}", leader.log_end()))?;
        Ok(Self(script))
    }
}

impl Drop for GroupGuard {
    fn drop(&mut self) {
        // `wait` first closes the script's input.
        let _ = self.0.wait();
    }
}
