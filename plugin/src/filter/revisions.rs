//! Follows the revisions of a file of rules through one worker.
//!
//! When the file changes, Envoy starts a new root context in the same VM, and keeps the old one
//! until its last stream has ended. With a WebSocket, that can take days. Envoy does not tell the
//! old one that it is replaced, so the root contexts of one file find each other here, by the
//! file's name in their `root_id`. A filter whose rules are in Envoy's own file has no revisions.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use latchkey_core::config::{Config, REVISION_SIGN, RuleMode};
use latchkey_core::time::StoreTime;

use super::host::{Host, integer_property};
use super::metrics::Gauge;
use crate::metric::WORKERS_FINISHING;

/// Envoy gives new requests to the old revision for a moment after the new one has started.
const HANDOVER: Duration = Duration::from_secs(5);

thread_local! {
    static FILES: RefCell<Vec<Rc<RulesFile>>> = const { RefCell::new(Vec::new()) };
}

/// What the revisions of one file share.
struct RulesFile {
    name: String,
    /// The id under which servers know this worker through all revisions.
    worker: [u8; 16],
    /// The generation of the revision that gets new requests.
    newest: Cell<u32>,
    /// The time of day since which it does.
    newest_since: Cell<StoreTime>,
    /// Whether Envoy has ended that revision, and so must have gone back to an earlier one.
    has_newest_ended: Cell<bool>,
    /// The latest generation that has paused a rule, to begin enforcing.
    last_switch: Cell<u32>,
    revisions: RefCell<Vec<Weak<Revision>>>,
    finishing: Gauge,
}

/// One root context's rules.
pub(super) struct Revision {
    file: Rc<RulesFile>,
    /// Counts the revisions in the order in which they got this worker's requests.
    generation: Cell<u32>,
    observes: bool,
    begins_to_enforce: bool,
    /// The requests that it may observe, and that have not ended.
    open_requests: Cell<usize>,
    has_unsent_reports: Cell<bool>,
}

/// The name of the file in a filter's `root_id`. `None` if its rules are in Envoy's own file.
pub(super) fn file_name(root_id: &str) -> Option<&str> {
    root_id.split_once(REVISION_SIGN).map(|(name, _)| name)
}

/// Tells all workers whether the filter has rejected the latest rules of the file `name`. Envoy
/// tries them in a VM of its own, so the workers never see them.
pub(super) fn share_rejection(host: &dyn Host, name: &str, is_rejected: bool) {
    const ANY_VERSION: u32 = 0;
    host.set_shared_data(&rejection_key(name), &[is_rejected.into()], ANY_VERSION);
}

fn rejection_key(name: &str) -> String {
    format!("latchkey-rejected-{name}")
}

// === impl RulesFile ===

impl RulesFile {
    /// The file `name`. If it is new, `worker` becomes its id.
    fn named(host: &dyn Host, name: &str, worker: [u8; 16]) -> Option<Rc<Self>> {
        FILES.with(|files| {
            let mut files = files.try_borrow_mut().ok()?;
            if let Some(known) = files.iter().find(|file| file.name == name) {
                return Some(Rc::clone(known));
            }

            let file = Rc::new(Self {
                name: name.to_owned(),
                worker,
                newest: Cell::new(0),
                newest_since: Cell::default(),
                has_newest_ended: Cell::new(false),
                last_switch: Cell::new(0),
                revisions: RefCell::default(),
                finishing: Gauge::define(host, WORKERS_FINISHING),
            });
            files.push(Rc::clone(&file));
            Some(file)
        })
    }

    /// Publishes and returns whether a replaced revision has observed requests of which no server
    /// knows yet. Their retries would run again.
    fn publish_finishing(&self, host: &dyn Host) -> bool {
        let Ok(mut revisions) = self.revisions.try_borrow_mut() else { return true };
        revisions.retain(|revision| revision.strong_count() > 0);

        let is_finishing = revisions.iter().filter_map(Weak::upgrade).any(|revision| {
            let has_work = revision.open_requests.get() > 0 || revision.has_unsent_reports.get();
            revision.is_replaced() && revision.observes && has_work
        });
        self.finishing.set(host, is_finishing.into());
        is_finishing
    }
}

// === impl Revision ===

impl Revision {
    /// Makes `config` the newest revision of the file `name`. `worker` is a random id.
    pub(super) fn start(
        host: &dyn Host,
        name: &str,
        config: &Config,
        worker: [u8; 16],
    ) -> Option<Rc<Self>> {
        let revision = Rc::new(Self {
            file: RulesFile::named(host, name, worker)?,
            generation: Cell::new(0),
            observes: config.rules.iter().any(|rule| rule.mode == RuleMode::Observe),
            begins_to_enforce: !config.paused.rules.is_empty(),
            open_requests: Cell::new(0),
            has_unsent_reports: Cell::new(false),
        });
        revision.file.revisions.try_borrow_mut().ok()?.push(Rc::downgrade(&revision));
        revision.take_over(host);
        Some(revision)
    }

    fn take_over(&self, host: &dyn Host) {
        let file = &self.file;
        let generation = file.newest.get().saturating_add(1);
        self.generation.set(generation);
        file.newest.set(generation);
        file.newest_since.set(host.time_of_day());
        file.has_newest_ended.set(false);
        if self.begins_to_enforce {
            file.last_switch.set(generation);
        }
        file.publish_finishing(host);
    }

    pub(super) fn worker(&self) -> [u8; 16] {
        self.file.worker
    }

    pub(super) fn generation(&self) -> u32 {
        self.generation.get()
    }

    /// Whether any of its rules only observes.
    pub(super) const fn observes(&self) -> bool {
        self.observes
    }

    pub(super) fn is_replaced(&self) -> bool {
        self.generation.get() != self.file.newest.get()
    }

    pub(super) fn has_rejected_successor(&self, host: &dyn Host) -> bool {
        let (value, _) = host.shared_data(&rejection_key(&self.file.name));
        value == [1]
    }

    /// Notes that the active stream's request has come to this revision.
    ///
    /// If somebody restores an earlier file whose root context is still there, Envoy uses that
    /// again without a word. Only a request that has begun well after the last change shows that.
    pub(super) fn note_request(&self, host: &dyn Host) {
        if !self.is_replaced() {
            return;
        }

        let began_us = integer_property(host, &["request", "time"]).unwrap_or_default() / 1_000;
        if StoreTime(began_us) > self.file.newest_since.get().plus(HANDOVER) {
            self.take_over(host);
        }
    }

    /// Counts a request that this revision may observe. Returns false if the request must not pass,
    /// because later rules enforce, and no longer wait for reports. An earlier filter can hold a
    /// request that long.
    pub(super) fn begin_observing(&self) -> bool {
        if self.file.last_switch.get() > self.generation.get() {
            return false;
        }
        self.open_requests.set(self.open_requests.get().saturating_add(1));
        true
    }

    /// Such a request has ended. Its report is still to be sent.
    pub(super) fn end_observing(&self) {
        self.open_requests.set(self.open_requests.get().saturating_sub(1));
        self.has_unsent_reports.set(true);
    }

    /// Brings the worker's gauge up to date, and returns whether it counts this worker.
    pub(super) fn tick(&self, host: &dyn Host, has_unsent_reports: bool, is_ending: bool) -> bool {
        self.has_unsent_reports.set(has_unsent_reports);
        if self.file.has_newest_ended.get() && !is_ending {
            self.take_over(host);
        }
        self.file.publish_finishing(host)
    }

    /// Envoy has no more requests for this revision.
    pub(super) fn end(&self) {
        if !self.is_replaced() {
            self.file.has_newest_ended.set(true);
        }
    }
}
