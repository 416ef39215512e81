//! What programs for 0.7.0 use in place of [`super::Entry`].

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
    let repeat = |Ended { fence, unknown, .. }: &'a Ended| {
        let (_, success, subject) = super::unknown::report_in(event)?;
        let unknown = unknown.as_ref().filter(|unknown| unknown.repeated_by == success)?;
        let at = StoreTime(success?.0);
        let finding = Finding { cause: Cause::UnknownOutcome, fence: *fence, at };
        let (earlier_request_id, earlier_at) = (&*unknown.request_id, StoreTime(fence.0));
        unknown.is_alarming().then_some(Repeat { finding, subject, earlier_request_id, earlier_at })
    };
    record.ended().iter().filter_map(repeat).collect()
}
