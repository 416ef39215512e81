//! What programs for 0.7.0 use in place of [`super::Entry`].
//!
//! An *unseen end* is a session's request to which no response came. If a success follows it, the
//! customer may have paid twice.

use super::unknown::EndReport;
use crate::operation::Event;
use crate::record::{Record, Subject, session::Ended};
use crate::time::StoreTime;
use crate::transition::duplicates::{Cause, Finding};

/// A success that has followed a request whose end nobody saw.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "see `Entry`")]
pub struct Repeat<'a> {
    pub finding: Finding,
    pub subject: &'a Subject,
    pub earlier_request_id: &'a str,
    pub earlier_at: StoreTime,
}

/// The unseen ends in `record` that the success in `event` has followed.
#[must_use]
pub fn repeats<'a>(event: &'a Event, record: &'a Record) -> Vec<Repeat<'a>> {
    record.ended().iter().filter_map(|earlier| repeat_of(earlier, event)).collect()
}

fn repeat_of<'a>(earlier: &'a Ended, event: &'a Event) -> Option<Repeat<'a>> {
    let report = EndReport::of(event)?;
    let success = report.fence?;
    let unknown = earlier.unknown.as_ref()?;
    if unknown.repeated_by != Some(success) || !unknown.is_alarming() {
        return None;
    }

    let at = StoreTime(success.0);
    Some(Repeat {
        finding: Finding { cause: Cause::UnknownOutcome, fence: earlier.fence, at },
        subject: report.subject,
        earlier_request_id: &unknown.request_id,
        earlier_at: StoreTime(earlier.fence.0),
    })
}
