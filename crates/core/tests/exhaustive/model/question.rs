//! A server's query whether a request with an unknown outcome took effect, and the service's answer.

use super::time::PackedFence;

/// The servers' queries whether the key's request took effect, and the service's answer. Stays at the default
/// if the rule does not query the service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Questions {
    /// A server's latest query whether the request took effect. The service may get it at any time, several times,
    /// or never.
    pub(super) asked: Option<Question>,
    /// The service's latest answer to "Did this request take effect?". A server may get it at any time, several
    /// times, or never.
    pub(super) answer: Option<ServiceAnswer>,
    /// The service lets no attempt up to this fencing token take effect.
    pub(super) closed_up_to: PackedFence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) execution: u8,
    pub(super) fence: PackedFence,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ServiceAnswer {
    pub(super) question: Question,
    pub(super) statement: Statement,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Statement {
    Done,
    /// No attempt up to the fencing token that the service was asked about has taken effect, and none ever will.
    NotDone,
    StillWorking,
    /// A 404: nothing has taken effect so far, but an attempt still may.
    NotFound,
}

pub(super) const STATEMENTS: [Statement; 4] =
    [Statement::Done, Statement::NotDone, Statement::StillWorking, Statement::NotFound];

/// What a forwarded request has done at the service. Tracked only if the service is asked, or can decline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Effect {
    /// The request was not forwarded, or the service has refused it or answered "not done" for it.
    #[default]
    None,
    /// The request is on its way, or the service works on it. It can commit long after its gateway has given up.
    Pending,
    Committed,
    /// The service has declined the payment for all of the key's attempts, so none can take effect any more.
    KeyDeclined,
}

impl Questions {
    pub(super) fn fences(&mut self) -> impl Iterator<Item = &mut PackedFence> {
        let answered = self.answer.as_mut().map(|answer| &mut answer.question.fence);
        let asked = self.asked.as_mut().map(|question| &mut question.fence);
        asked.into_iter().chain(answered).chain([&mut self.closed_up_to])
    }
}
