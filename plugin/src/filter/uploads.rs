//! Holds a worker's large request bodies (*uploads*) whose rule is not known yet, because it
//! depends on a field in the body. Decides what happens to slow ones.
//!
//! A request's stream puts its upload here between two of its callbacks. The worker's timer, in the
//! root context, calls [`Uploads::check_slow`]. All uploads share a memory limit, the *room*.
//!
//! The filter cannot tell a client that pauses from an Envoy whose buffer is full. So a stalled
//! upload goes on to the service, but the filter reads each piece first. If a rule turns out to
//! guard the upload, the filter cuts it off, so the service never gets a complete request. The part
//! that the service has got can include the deciding field.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use latchkey_core::config::Limits;

use crate::request::Headers;
use crate::time::Instant;

/// An upload is stalled after this time without a new piece, and slow after this time without a
/// rule.
const SLOW_AFTER: Duration = Duration::from_secs(5);

/// The most uploads that one tick reads, resumes or rejects.
const PER_TICK_MAX: usize = 4;

/// An upload between two callbacks of its stream.
pub(super) struct Upload {
    /// The filter's copy. Empty if Envoy buffers the body.
    pub(super) bytes: Vec<u8>,
    /// The bytes that count towards the room for uploads. 0 once the copy is dropped.
    pub(super) size: usize,
    /// The index of the first rule that may apply. Errors have that rule's format.
    pub(super) rule: usize,
    pub(super) began_at: Instant,
    pub(super) last_piece_at: Instant,
    pub(super) headers: Headers,
    /// The request's `Content-Length`.
    pub(super) length: Option<u64>,
    /// Whether the upload may go on to the service before its rule is known. False if the filter
    /// has no copy to search, or once a rule is known to guard or reject what has arrived.
    pub(super) may_pass: bool,
    /// Whether its length is above the limits of all its rules, so that no rule could guard it.
    pub(super) is_too_long: bool,
    pub(super) state: UploadState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UploadState {
    /// Envoy holds it, and nothing has gone to the service.
    Held,
    /// It goes to the service, and the filter reads each piece first.
    Watched,
    /// It goes to the service, and the filter has dropped its copy to free memory.
    Unwatched,
    /// The root context has answered it with an error.
    Rejected,
}

/// What the root context has to do with a slow upload's stream.
pub(super) enum UploadAction {
    Resume,
    Reject { rule: usize },
}

/// What a tick finds of one upload.
#[derive(Clone, Copy)]
struct Situation {
    /// Envoy holds the upload, and no piece has come for [`SLOW_AFTER`].
    is_stalled: bool,
    /// The upload has had no rule for [`SLOW_AFTER`].
    is_slow: bool,
    /// The other uploads take over half of the room.
    is_crowded: bool,
}

/// One worker's uploads by stream, and so by age. They take nothing from any client's share of
/// memory.
#[derive(Default)]
pub(super) struct Uploads {
    waiting: RefCell<BTreeMap<u32, Upload>>,
    /// The sum of the sizes of all `waiting` uploads.
    bytes: Cell<usize>,
}

impl Uploads {
    /// Whether an upload of this size fits next to the others. A single upload always fits.
    pub(super) fn has_room(&self, bytes: usize, limits: &Limits) -> bool {
        let others = self.bytes.get();
        others == 0 || others.saturating_add(bytes) as u64 <= room(limits)
    }

    pub(super) fn put(&self, stream: u32, upload: Upload) {
        if let Ok(mut waiting) = self.waiting.try_borrow_mut() {
            self.bytes.update(|total| total.saturating_add(upload.size));
            waiting.insert(stream, upload);
        }
    }

    pub(super) fn take(&self, stream: u32) -> Option<Upload> {
        let upload = self.waiting.try_borrow_mut().ok()?.remove(&stream)?;
        self.bytes.update(|total| total.saturating_sub(upload.size));
        Some(upload)
    }

    /// Returns the streams that the caller must resume or reject:
    ///
    /// * A stalled upload is resumed, and the filter keeps its copy.
    /// * If the other uploads take over half of the room, a slow upload loses its copy, so that a
    ///   payment with a file finds room. So does an upload that no rule could guard. If it is still
    ///   held, the latter is resumed, and any other is rejected.
    ///
    /// Nothing is resumed unless it `would_pass` unguarded with the fields that have arrived.
    pub(super) fn check_slow(
        &self,
        now: Instant,
        limits: &Limits,
        would_pass: impl Fn(u32, &Upload) -> bool,
    ) -> Vec<(u32, UploadAction)> {
        let mut actions = Vec::new();
        let Ok(mut waiting) = self.waiting.try_borrow_mut() else { return actions };

        let mut reads = 0_usize;
        for (&stream, upload) in waiting.iter_mut().filter(|(_, upload)| upload.size > 0) {
            let situation = self.situation_of(upload, now, limits);

            // Searching a body is slow, so search only an upload that may be resumed below.
            let may_be_resumed =
                situation.is_stalled || (situation.is_crowded && upload.is_too_long);
            if upload.may_pass && may_be_resumed {
                upload.may_pass = would_pass(stream, upload);
                reads = reads.saturating_add(1);
            }

            if let Some(action) = self.advance(upload, situation) {
                actions.push((stream, action));
            }
            if actions.len().max(reads) >= PER_TICK_MAX {
                break;
            }
        }

        actions
    }

    fn situation_of(&self, upload: &Upload, now: Instant, limits: &Limits) -> Situation {
        let quiet = now.since(upload.last_piece_at);
        let other_bytes = self.bytes.get().saturating_sub(upload.size);
        Situation {
            is_stalled: upload.state == UploadState::Held && quiet >= SLOW_AFTER,
            is_slow: now.since(upload.began_at) >= SLOW_AFTER,
            is_crowded: other_bytes as u64 > room(limits) / 2,
        }
    }

    /// Moves `upload` to the state that its `situation` calls for. Returns what to do with its
    /// stream, if anything.
    fn advance(&self, upload: &mut Upload, situation: Situation) -> Option<UploadAction> {
        // No rule could guard this upload, so it can go on without its copy.
        let is_unguardable = upload.may_pass && upload.is_too_long;

        if situation.is_crowded && (is_unguardable || situation.is_slow) {
            let was_held = upload.state == UploadState::Held;
            self.drop_copy(upload);
            if !was_held {
                return None;
            }
            if is_unguardable {
                return Some(UploadAction::Resume);
            }
            upload.state = UploadState::Rejected;
            return Some(UploadAction::Reject { rule: upload.rule });
        }

        if situation.is_stalled && upload.may_pass {
            upload.state = UploadState::Watched;
            return Some(UploadAction::Resume);
        }
        None
    }

    /// Frees the room that `upload` takes.
    fn drop_copy(&self, upload: &mut Upload) {
        self.bytes.update(|total| total.saturating_sub(upload.size));
        upload.bytes = Vec::new();
        upload.size = 0;
        upload.state = UploadState::Unwatched;
    }
}

/// The memory for all uploads, in bytes. Both Envoy and the filter have these bytes, so they get
/// only a quarter of the limit.
const fn room(limits: &Limits) -> u64 {
    limits.bytes_max / 4
}

#[cfg(test)]
mod tests {
    use latchkey_core::config::Config;

    use super::*;

    #[test]
    fn slow_uploads_give_up_half_of_the_room_and_only_unguardable_ones_pass_unread() {
        let json = br#"{"namespace": "shop", "secrets": [{"id": "s", "env": "S"}], "state": {"cluster": "state"},
            "rules": [{"name": "pay", "paths": ["/"], "client": {"header": "x-client"}}]}"#;
        let limits = Limits { bytes_max: 40, ..Config::from_json(json).unwrap().limits };
        for is_too_long in [false, true] {
            let uploads = Uploads::default();
            for stream in 0..10 {
                let (bytes, last_piece_at, state) =
                    (vec![0], Instant::START.plus(SLOW_AFTER), UploadState::Held);
                uploads.put(
                    stream,
                    Upload {
                        length: None,
                        bytes,
                        size: 1,
                        rule: 0,
                        began_at: Instant::START,
                        last_piece_at,
                        headers: Headers::default(),
                        may_pass: true,
                        is_too_long,
                        state,
                    },
                );
            }
            assert!(!uploads.has_room(1, &limits));
            let moves = uploads.check_slow(Instant::START.plus(SLOW_AFTER), &limits, |_, _| true);
            assert!(uploads.has_room(4, &limits) && !uploads.has_room(5, &limits));
            let streams: Vec<_> = moves.iter().map(|(stream, _)| *stream).collect();
            assert_eq!(streams, [0, 1, 2, 3], "the oldest uploads make room");
            assert!(
                moves.iter().all(|(_, step)| matches!(step, UploadAction::Resume) == is_too_long)
            );
        }
    }
}
