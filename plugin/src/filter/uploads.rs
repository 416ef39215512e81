//! The beginnings of large uploads that wait for their rule, and what happens to slow ones.
//!
//! The filter cannot tell a client that pauses from an Envoy whose buffer is full. So a stalled upload goes on to the
//! service, but the filter reads each piece first. If a rule turns out to guard the upload, the filter cuts it off,
//! so the service never gets a complete request. The part that it has got can include the field.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use latchkey_core::config::Limits;

use crate::request::Headers;

/// An upload is stalled after this time without a new piece, and slow after this time without a rule.
const PATIENCE_US: u64 = 5_000_000;

/// The most uploads that one tick reads or moves on.
const MOVED_MAX: usize = 4;

/// An upload between two callbacks of its stream.
pub(super) struct Upload {
    /// The filter's copy. Empty if Envoy buffers the body.
    pub(super) bytes: Vec<u8>,
    pub(super) size: usize,
    pub(super) rule: usize,
    pub(super) began_us: u64,
    pub(super) last_piece_us: u64,
    pub(super) headers: Headers,
    /// The request's `Content-Length`.
    pub(super) length: Option<u64>,
    /// False once a rule is known to guard or reject what has arrived.
    pub(super) may_pass: bool,
    /// Whether its length is above the limits of all its rules, so that no rule could guard it.
    pub(super) is_too_long: bool,
    pub(super) state: UploadState,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UploadState {
    Held,
    /// It goes to the service, and the filter reads along.
    Watched,
    /// It goes to the service, and the filter needed the room of its copy.
    Unwatched,
    Rejected,
}

/// What the root context has to do with a slow upload's stream.
pub(super) enum Move {
    Resume,
    Reject { rule: usize },
}

/// One worker's uploads by stream, and so by age. They take nothing from any client's share of memory.
#[derive(Default)]
pub(super) struct Uploads {
    waiting: RefCell<BTreeMap<u32, Upload>>,
    bytes: Cell<usize>,
}

impl Uploads {
    pub(super) fn has_room(&self, bytes: usize, limits: &Limits) -> bool {
        let others = self.bytes.get();
        others == 0 || others.saturating_add(bytes) as u64 <= room(limits)
    }

    pub(super) fn put(&self, stream: u32, upload: Upload) {
        if let Ok(mut waiting) = self.waiting.try_borrow_mut() {
            self.bytes.update(|all| all.saturating_add(upload.size));
            waiting.insert(stream, upload);
        }
    }

    pub(super) fn take(&self, stream: u32) -> Option<Upload> {
        let upload = self.waiting.try_borrow_mut().ok()?.remove(&stream)?;
        self.bytes.update(|all| all.saturating_sub(upload.size));
        Some(upload)
    }

    /// Lets stalled uploads go on. Slow ones keep at most half of the room, so that a payment with a file finds some.
    ///
    /// Nothing goes on unless it `would_pass` with the fields that have arrived.
    pub(super) fn move_on(
        &self,
        now_us: u64,
        limits: &Limits,
        would_pass: impl Fn(u32, &Upload) -> bool,
    ) -> Vec<(u32, Move)> {
        let (mut moves, mut readings) = (Vec::new(), 0_usize);
        let Ok(mut waiting) = self.waiting.try_borrow_mut() else { return moves };
        let is_over = |since_us: u64| now_us.saturating_sub(since_us) >= PATIENCE_US;
        for (&stream, upload) in waiting.iter_mut().filter(|(_, upload)| upload.size > 0) {
            let is_held = upload.state == UploadState::Held;
            let is_crowded = self.bytes.get().saturating_sub(upload.size) as u64 > room(limits) / 2;
            if upload.may_pass
                && (is_held && is_over(upload.last_piece_us) || is_crowded && upload.is_too_long)
            {
                upload.may_pass = would_pass(stream, upload);
                readings = readings.saturating_add(1);
            }
            // An upload that no rule could guard loses nothing with its room.
            let loses_nothing = upload.may_pass && upload.is_too_long;
            if is_crowded && (loses_nothing || is_over(upload.began_us)) {
                self.bytes.update(|all| all.saturating_sub(upload.size));
                (upload.bytes, upload.size, upload.state) = (Vec::new(), 0, UploadState::Unwatched);
                if is_held && loses_nothing {
                    moves.push((stream, Move::Resume));
                } else if is_held {
                    upload.state = UploadState::Rejected;
                    moves.push((stream, Move::Reject { rule: upload.rule }));
                }
            } else if is_held && upload.may_pass && is_over(upload.last_piece_us) {
                upload.state = UploadState::Watched;
                moves.push((stream, Move::Resume));
            }
            if moves.len().max(readings) >= MOVED_MAX {
                break;
            }
        }
        moves
    }
}

/// Both Envoy and the filter have these bytes, so they get only a quarter of the limit.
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
                let (bytes, last_piece_us, state) = (vec![0], PATIENCE_US, UploadState::Held);
                uploads.put(
                    stream,
                    Upload {
                        length: None,
                        bytes,
                        size: 1,
                        rule: 0,
                        began_us: 0,
                        last_piece_us,
                        headers: Headers::default(),
                        may_pass: true,
                        is_too_long,
                        state,
                    },
                );
            }
            assert!(!uploads.has_room(1, &limits));
            let moves = uploads.move_on(PATIENCE_US, &limits, |_, _| true);
            assert!(uploads.has_room(4, &limits) && !uploads.has_room(5, &limits));
            let streams: Vec<_> = moves.iter().map(|(stream, _)| *stream).collect();
            assert_eq!(streams, [0, 1, 2, 3], "the oldest uploads make room");
            assert!(moves.iter().all(|(_, step)| matches!(step, Move::Resume) == is_too_long));
        }
    }
}
