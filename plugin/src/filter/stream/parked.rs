//! Keeps the requests that wait until their service has said who calls. `Logins` knows only their
//! ids.

use std::cell::{Cell, RefCell};

use super::Stream;
use super::observe::EndedObservation;
use crate::filter::host::IdMap;

/// A worker's waiting requests. The root context goes on with each once its answer has come.
#[derive(Default)]
pub(in crate::filter) struct Parked {
    /// The streams that wait with a whole request, or whose next callback is still to come.
    streams: RefCell<IdMap<Stream>>,
    /// The reports about observed requests that have ended.
    reports: RefCell<IdMap<Box<EndedObservation>>>,
    last_report_id: Cell<u32>,
}

impl Parked {
    pub(super) fn put_stream(&self, id: u32, stream: Stream) {
        if let Ok(mut streams) = self.streams.try_borrow_mut() {
            streams.insert(id, stream);
        }
    }

    pub(super) fn take_stream(&self, id: u32) -> Option<Stream> {
        self.streams.try_borrow_mut().ok()?.remove(&id)
    }

    pub(super) fn new_report_id(&self) -> u32 {
        self.last_report_id.update(|id| id.wrapping_add(1));
        self.last_report_id.get()
    }

    pub(super) fn put_report(&self, id: u32, report: Box<EndedObservation>) {
        if let Ok(mut reports) = self.reports.try_borrow_mut() {
            reports.insert(id, report);
        }
    }

    pub(in crate::filter) fn take_report(&self, id: u32) -> Option<Box<EndedObservation>> {
        self.reports.try_borrow_mut().ok()?.remove(&id)
    }
}
