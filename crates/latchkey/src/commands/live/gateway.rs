//! Replaces an Envoy's files of rules, and makes sure that it runs them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use latchkey_core::config::checksum;
use latchkey_core::hex;
use latchkey_envoy_files::{Document, FOLDER, Installed, RESTART, RulesFile, read_resources};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep};

use super::GatewayArguments;
use crate::commands::shared::failure::Failure;
use crate::commands::shared::replace::swap;
use crate::drain::EnvoyAdmin;
use crate::text::short;

/// Envoy needs well under a second, unless its machine is busy.
const LOAD_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

const FINISHING: &str = "wasmcustom.latchkey_workers_finishing";
const REJECTED: &str = "wasmcustom.latchkey_rejected_configuration";

pub(super) struct Gateway {
    pub(super) installed: Installed,
    /// The files that Envoy's own file names, and then the others that Envoy still runs. There are
    /// others only between `--into` and the restart.
    pub(super) files: Vec<RulesFile>,
    /// The names of the files that Envoy runs.
    running: BTreeSet<String>,
    folder: PathBuf,
    /// Keeps a second command from undoing this one's change.
    _lock: File,
    /// `None` with `--write-only`.
    admin: Option<EnvoyAdmin>,
}

/// Whether new rules are loaded, or the old ones again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Back,
}

/// Envoy's counters for all files of rules, and the filter's gauges.
#[derive(Default)]
struct Statistics {
    /// Updates that have ended on all workers.
    ended: u64,
    failed: u64,
    /// The checksum of the rules that the filter has rejected last, or 0.
    rejected: u64,
    finishing_workers: u64,
}

/// The hash by which servers know the rules in `file`.
pub(super) fn hash(file: &RulesFile) -> String {
    hex::encode(&Sha256::digest(file.rules()))
}

impl Gateway {
    /// Reads the files. Fails unless those that Envoy runs are as it has read them.
    pub(super) async fn open(arguments: &GatewayArguments) -> Result<Self, Failure> {
        let GatewayArguments { into, resources, envoy, write_only } = arguments;
        let folder = into.with_file_name(FOLDER);
        let lock = File::open(&folder);
        if lock.as_ref().is_ok_and(|lock| lock.try_lock().is_err()) {
            let reason = "Another command is changing these rules. Wait for it, or end it.";
            return Err(Failure::NotDone(reason.to_owned()));
        }

        let main = Document::read(into)
            .map_err(|error| Failure::Usage(format!("{error}. Name Envoy's file with --into")))?;
        let resources = read_resources(into, &main, resources)?;
        let resources: Vec<_> = resources.into_iter().map(|(_, document)| document).collect();
        let installed = Installed::new(&main, &resources)?;
        let lock =
            lock.map_err(|error| Failure::Usage(format!("{}: {error}", folder.display())))?;

        let address = envoy.clone().or_else(|| installed.admin_address());
        if address.is_none() && !write_only {
            return Err(Failure::Usage(format!(
                "{} has no `admin` address, so nothing would show that Envoy runs the new rules. \
                 Pass --envoy, or --write-only",
                main.name
            )));
        }

        let admin = address.filter(|_| !write_only).map(|address| EnvoyAdmin::new(&address));
        let files = installed.files.clone();
        let running = files.iter().map(|file| file.name.clone()).collect();
        let mut gateway = Self { installed, files, running, folder, _lock: lock, admin };
        gateway.find_running_files().await?;
        Ok(gateway)
    }

    pub(super) const fn is_write_only(&self) -> bool {
        self.admin.is_none()
    }

    async fn find_running_files(&mut self) -> Result<(), Failure> {
        let Some(admin) = &self.admin else { return Ok(()) };
        let running = running_files(admin).await?;
        self.running = running.iter().map(|file| file.name.clone()).collect();
        if running.is_empty() {
            return self.ensure_restarted();
        }

        for loaded in running {
            let path = self.path_of(&loaded);
            if self.files.iter().all(|file| file.name != loaded.name) {
                self.files.push(RulesFile::read(&Document::read(&path)?)?);
            }
            // A new revision would also load what somebody else has written there, unchecked.
            if !self.files.iter().any(|file| file.runs_like(&loaded)) {
                return Err(Failure::NotDone(format!(
                    "This Envoy runs another version of {}. Nothing was changed. Rename the right \
                     one into that place, or check --into and --envoy.",
                    path.display()
                )));
            }
        }

        if let Some(file) = self.rejected_file(&self.statistics().await?) {
            return Err(Failure::NotDone(format!(
                "Envoy has rejected {}, so it is unknown which rules run. Move the last valid \
                 file back into its place first, as from version control. Nothing was changed.",
                self.path_of(file).display()
            )));
        }
        Ok(())
    }

    /// Whether Envoy runs other files than its own file names now.
    pub(super) fn awaits_restart(&self) -> bool {
        let installed: BTreeSet<_> = self.installed.files.iter().map(|file| &file.name).collect();
        !installed.into_iter().eq(&self.running)
    }

    pub(super) fn ensure_restarted(&self) -> Result<(), Failure> {
        if !self.awaits_restart() {
            return Ok(());
        }
        Err(Failure::NotDone(format!(
            "This Envoy does not run the files that `envoy-config --into` has written last. \
             First {RESTART}. Nothing was changed."
        )))
    }

    fn path_of(&self, file: &RulesFile) -> PathBuf {
        self.folder.join(&file.name)
    }

    fn running(&self) -> impl Iterator<Item = &RulesFile> {
        self.files.iter().filter(|file| self.running.contains(&file.name))
    }

    /// Whether its files have the same rules as these.
    pub(super) fn has(&self, files: &[RulesFile]) -> bool {
        self.files.iter().zip(files).all(|(old, new)| old.runs_like(new))
    }

    /// The paths that any file pauses.
    pub(super) fn paused_paths(&self) -> Result<BTreeSet<String>, Failure> {
        let mut paths = BTreeSet::new();
        for file in &self.files {
            paths.extend(file.config()?.paused.paths);
        }
        Ok(paths)
    }

    /// Whether a switch to enforcing is unfinished.
    pub(super) fn is_switching(&self) -> Result<bool, Failure> {
        let configs: Result<Vec<_>, _> = self.files.iter().map(RulesFile::config).collect();
        Ok(configs?.iter().any(|config| !config.paused.rules.is_empty()))
    }

    /// Makes Envoy run `files`, or else restores the old ones.
    pub(super) async fn load(&mut self, files: Vec<RulesFile>) -> Result<(), Failure> {
        let before = self.statistics().await?;
        // Only a new revision ends the status' finding about an earlier rejection.
        if before.rejected == 0 && self.has(&files) {
            return Ok(());
        }

        let old = self.files.clone();
        let result = match self.write(files) {
            Ok(()) => self.wait_until_loaded(&before, Direction::Forward).await,
            Err(failure) => Err(failure),
        };
        let Err(failure) = result else { return Ok(()) };

        Err(match self.go_back(old).await {
            Ok(()) => Failure::NotDone(format!("{failure} The old rules are back.")),
            Err(second) => Failure::Unknown(format!(
                "{failure} Going back to the old rules has failed too: {second} Check Envoy with \
                 `latchkey check --envoy`, and do not restart it."
            )),
        })
    }

    async fn go_back(&mut self, old: Vec<RulesFile>) -> Result<(), Failure> {
        // The files must go back even if the admin endpoint is gone, so this error comes later.
        let before = self.statistics().await;
        self.write(old.clone())?;
        let Some(admin) = &self.admin else { return Ok(()) };

        // An Envoy that reads another folder has never left the old rules.
        let is_old = |loaded: &RulesFile| old.iter().any(|file| file.is_revision(loaded));
        if running_files(admin).await?.iter().all(is_old) {
            return Ok(());
        }
        self.wait_until_loaded(&before?, Direction::Back).await
    }

    fn write(&mut self, files: Vec<RulesFile>) -> Result<(), Failure> {
        for (index, new) in files.into_iter().enumerate() {
            let new = new.after(&self.files[index]);
            let path = self.path_of(&new);
            let text = new.text()?;
            let written = fs::read_to_string(&path).and_then(|old| swap(&path, &old, &text));
            written.map_err(|error| {
                Failure::NotDone(format!("Cannot replace {}: {error}.", path.display()))
            })?;
            self.files[index] = new;
        }
        Ok(())
    }

    async fn wait_until_loaded(
        &self,
        before: &Statistics,
        direction: Direction,
    ) -> Result<(), Failure> {
        let Some(admin) = &self.admin else { return Ok(()) };
        let deadline = Instant::now() + LOAD_TIMEOUT;
        while Instant::now() < deadline {
            // The dump shows a rejected file too, so read the counters after it.
            let loaded = running_files(admin).await?;
            let now = self.statistics().await?;
            let is_rejected = match direction {
                Direction::Forward => now.failed > before.failed,
                // Each rename makes Envoy read all files, and some are still the bad ones.
                Direction::Back => self.rejected_file(&now).is_some(),
            };
            if is_rejected {
                let reason = "Envoy has rejected the rules. Its log says why.";
                return Err(Failure::NotDone(reason.to_owned()));
            }

            let are_read =
                self.running().all(|file| loaded.iter().any(|filter| filter.is_revision(file)));
            if are_read && now.ended >= before.ended + self.running.len() as u64 {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }

        Err(Failure::NotDone(format!(
            "Envoy has not taken the changed files in the folder {}. If it reads a copy of that \
             folder, use --write-only.",
            self.folder.display()
        )))
    }

    fn rejected_file(&self, statistics: &Statistics) -> Option<&RulesFile> {
        self.files.iter().find(|file| checksum(file.rules().as_bytes()) == statistics.rejected)
    }

    /// Whether requests that the old rules have observed are still running or unreported.
    pub(super) async fn finishes_observing(&self) -> Result<bool, Failure> {
        Ok(self.statistics().await?.finishing_workers > 0)
    }

    /// The last line of a command that has changed the rules.
    pub(super) fn summary(&self) -> String {
        let hashes: Vec<_> = self.running().map(|file| short(&hash(file))).collect();
        let hashes = hashes.join(" and ");
        if !self.is_write_only() {
            return format!("Envoy runs the configuration {hashes}.\n");
        }

        let paths: Vec<_> =
            self.running().map(|file| self.path_of(file).display().to_string()).collect();
        format!(
            "Wrote the configuration {hashes} to {}. Copy that to each gateway. One that has not \
             restarted since the last `envoy-config --into` may watch another file.\n",
            paths.join(" and ")
        )
    }

    /// All are zero with `--write-only`.
    async fn statistics(&self) -> Result<Statistics, Failure> {
        let Some(admin) = &self.admin else { return Ok(Statistics::default()) };
        let path = "stats?filter=extension_config_discovery%7Clatchkey_workers%7Clatchkey_rejected";
        let text = admin.get(path).await.map_err(|error| unreachable(&error))?;
        let lines = text.lines().filter_map(|line| line.rsplit_once(": "));
        let values: BTreeMap<&str, u64> =
            lines.filter_map(|(name, value)| Some((name, value.parse().ok()?))).collect();
        let value = |name: &str| {
            values.get(name).copied().ok_or_else(|| {
                Failure::Unreachable(format!(
                    "Envoy does not show {name}. Let its `stats_matcher` keep `wasmcustom.` and \
                     `extension_config_discovery.`, or pass --write-only."
                ))
            })
        };

        let filters: BTreeSet<_> = self.running().map(|file| &file.filter).collect();
        let (mut ended, mut failed) = (0, 0);
        for filter in filters {
            let counter =
                |name| value(&format!("extension_config_discovery.http_filter.{filter}.{name}"));
            ended += counter("config_reload")?;
            failed += counter("update_rejected")? + counter("update_failure")?;
        }
        Ok(Statistics {
            ended,
            failed,
            rejected: value(REJECTED)?,
            finishing_workers: value(FINISHING)?,
        })
    }
}

/// The files of rules as Envoy has read them last.
async fn running_files(admin: &EnvoyAdmin) -> Result<Vec<RulesFile>, Failure> {
    let text = match admin.get("config_dump?resource=ecds_filters").await {
        Ok(text) => text,
        // An Envoy that has started before `--into` has no such section.
        Err(error) if is_not_found(&error) => String::new(),
        Err(error) => return Err(unreachable(&error)),
    };
    let filters: Value = serde_json::from_str(&text).unwrap_or_default();
    Ok(RulesFile::all_in(&json!({ "configs": [{ "ecds_filters": filters["configs"] }] })))
}

fn is_not_found(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(ureq::Error::StatusCode(404)))
}

fn unreachable(error: &anyhow::Error) -> Failure {
    Failure::Unreachable(format!("{error:#}. If no Envoy runs on this machine, pass --write-only."))
}
