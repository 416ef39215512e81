//! gRPC streams to the server. A message on one is a call like any other.

use latchkey_core::wire::stream::GO_AWAY;

use super::gateway::Gateway;
use super::upstream::Upstream;

/// The gRPC status of a stream that was reset.
const UNAVAILABLE: u32 = 14;

/// A stream that Envoy knows.
pub struct StateStream {
    pub root: u32,
    pub next: Next,
}

/// What happens to a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Nothing,
    /// At the next tick, it gets the first message or the reply to a ping.
    EmptyReply,
    /// It has a call, whose reply may never come.
    Reply,
    /// It ends at the next tick.
    End,
    /// The callback of its message runs.
    Receiving,
}

impl Gateway {
    pub fn tick_state_streams(&mut self) {
        let all: Vec<_> =
            self.envoy.state_streams.borrow().iter().map(|(id, it)| (*id, it.next)).collect();
        for (token, next) in all {
            match next {
                Next::EmptyReply => self.message(token, 200, b"", Next::Nothing),
                Next::End => self.close(token),
                Next::Nothing | Next::Reply | Next::Receiving => {}
            }
        }
    }

    /// Ends a stream's call as `answer` would end an HTTP call. Envoy has no timeout for it.
    pub fn reply(&mut self, token: u32, answer: &Upstream) {
        match answer.status {
            Some(status) if answer.details == "via_upstream" => {
                // Now and then, the server wants to stop.
                if self.envoy.now_us.get().is_multiple_of(7) {
                    self.message(token, GO_AWAY, b"", Next::Reply);
                }
                self.message(token, status, &answer.body, Next::Nothing);
            }
            Some(504) => {}
            _ => self.close(token),
        }
    }

    /// Returns the stream's root.
    fn set_next(&self, token: u32, next: Next) -> Option<u32> {
        let mut streams = self.envoy.state_streams.borrow_mut();
        let stream = streams.get_mut(&token)?;
        stream.next = next;
        Some(stream.root)
    }

    fn message(&mut self, token: u32, status: u16, body: &[u8], next: Next) {
        let Some(root) = self.set_next(token, Next::Receiving) else { return };
        self.envoy.ended.borrow_mut().1 = [&status.to_be_bytes(), body].concat();
        self.root(root, |root| root.on_grpc_stream_message(token, body.len() + 2));
        if self.envoy.state_streams.borrow()[&token].next == Next::Receiving {
            self.set_next(token, next);
        }
    }

    fn close(&mut self, token: u32) {
        let Some(root) = self.set_next(token, Next::End) else { return };
        self.root(root, |root| root.on_grpc_stream_close(token, UNAVAILABLE));
        assert!(
            !self.envoy.state_streams.borrow().contains_key(&token),
            "Envoy keeps a dead pointer"
        );
    }
}
