//! Limits the concurrency and the memory for parsing the payment providers' exports that operators
//! upload.
//!
//! A *lane* is a semaphore permit to process one file, with a budget of memory and processor time.
//! A *turn* is an operator's permit to have one file in the server.
//!
//! Payments need the same server, which the Helm chart limits to 512 MiB. So a file is read in a
//! process of its own, and only in a lane. Every file begins in one of the small lanes. A file that
//! needs more memory or time than these allow waits for the only large lane, and is read again. So a
//! slow file holds a small lane for a second, and then delays only other large files.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use latchkey_api::problem::Code;
use latchkey_api::settlements::SettleChoices;
use latchkey_settlements::{Cells, FileError, Limits, RECORDS_BYTES_MAX};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use crate::Admin;
use crate::auth::Actor;
use crate::auth::extract::Operator;
use crate::http::problem::{ApiError, ApiResult};

const SMALL_LANES: usize = 2;

const SMALL: Limits = Limits { memory_mib: 32, processor_s: 1, records_bytes: 2 << 20 };

/// A file gets 1 s in a small lane and 7 s here, so it is rejected within 8 s.
const LARGE: Limits = Limits { memory_mib: 192, processor_s: 7, records_bytes: RECORDS_BYTES_MAX };

/// What the server's own table and plan may cost in a small lane, in bytes.
const SMALL_PLAN_BYTES_MAX: usize = 16 << 20;

/// What the server keeps for a line besides its cells, in bytes.
const LINE_BYTES: usize = 512;

/// What it keeps for an open key, in bytes: its record, and its names in the indexes.
const KEY_BYTES: usize = 2_048;

/// How long a file waits for its operator's previous file, or for a lane.
const WAIT: Duration = Duration::from_secs(20);

/// What the uploads of one server share.
pub(super) struct Uploads {
    small_lanes: Arc<Semaphore>,
    large_lane: Arc<Semaphore>,
    /// One turn for each operator who has a request, by name.
    turns: Mutex<HashMap<String, Weak<Semaphore>>>,
    /// Whether files are parsed without a child process. The programs of this crate's tests and of
    /// the simulation are not `latchkey`, so they cannot start one. The tests of the command line do.
    pub(super) reads_in_this_process: bool,
}

/// An operator whose turn it is. Each operator has one file at a time, so nobody takes all lanes. A
/// request waits for its turn before its body is read, and so takes no room from other requests.
pub(super) struct Uploader {
    pub(super) actor: Actor,
    pub(super) turn: OwnedSemaphorePermit,
}

/// The right to keep a file's table and plan in memory, until this is dropped.
pub(super) struct Lane {
    permit: OwnedSemaphorePermit,
    /// The lane to move to. `None` if this is the large lane.
    large_lane: Option<Arc<Semaphore>>,
    /// The estimated cost of the file in a small lane, in bytes.
    file_bytes: usize,
}

/// A response that keeps its operator's turn until it is sent. A preview can have the whole table,
/// and previews that nobody reads must not pile up.
struct Unsent {
    json: Vec<u8>,
    _turn: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

pub(super) fn keep_turn_until_sent(json: Vec<u8>, turn: OwnedSemaphorePermit) -> Bytes {
    Bytes::from_owner(Unsent { json, _turn: turn })
}

impl Default for Uploads {
    fn default() -> Self {
        Self {
            small_lanes: Arc::new(Semaphore::new(SMALL_LANES)),
            large_lane: Arc::new(Semaphore::new(1)),
            turns: Mutex::default(),
            reads_in_this_process: cfg!(test),
        }
    }
}

impl Uploads {
    /// Reads a file in Base64. Returns its cells, and the lane to use them in.
    pub(super) async fn read(
        &self,
        base64: String,
        choices: &SettleChoices,
    ) -> ApiResult<(Cells, Lane)> {
        let permit = wait_for(&self.small_lanes).await?;
        let cells_of_small_lane = match self.parse(&base64, choices, SMALL).await {
            Ok(cells) => {
                // Each line can get its own copy of the templates.
                let templates_bytes = serde_json::to_string(choices).map_or(0, |json| json.len());
                let file_bytes = cells.cost(LINE_BYTES + templates_bytes);
                if file_bytes <= SMALL_PLAN_BYTES_MAX {
                    let large_lane = Some(Arc::clone(&self.large_lane));
                    return Ok((cells, Lane { permit, large_lane, file_bytes }));
                }
                // The file was read, but its table needs the large lane.
                Some(cells)
            }
            // The file must be read again, with the large lane's limits.
            Err(FileError::Memory | FileError::Time) => None,
            Err(error) => return Err(rejected(error)),
        };

        // Small files go on while this one waits.
        drop(permit);
        let permit = wait_for(&self.large_lane).await?;
        let cells = match cells_of_small_lane {
            Some(cells) => cells,
            None => self.parse(&base64, choices, LARGE).await.map_err(rejected)?,
        };
        Ok((cells, Lane { permit, large_lane: None, file_bytes: 0 }))
    }

    async fn parse(
        &self,
        base64: &str,
        choices: &SettleChoices,
        limits: Limits,
    ) -> Result<Cells, FileError> {
        if self.reads_in_this_process {
            return Cells::read(base64, &choices.encoding);
        }
        Cells::read_in_child(base64, &choices.encoding, limits).await
    }

    fn turn_of(&self, operator: &str) -> Arc<Semaphore> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| turn.strong_count() > 0);
        if let Some(turn) = turns.get(operator).and_then(Weak::upgrade) {
            return turn;
        }
        let turn = Arc::new(Semaphore::new(1));
        turns.insert(operator.to_owned(), Arc::downgrade(&turn));
        turn
    }
}

impl Lane {
    /// Moves to the large lane if the file and this many keys do not fit into a small one.
    pub(super) async fn make_room_for_keys(&mut self, keys: usize) -> ApiResult<()> {
        let bytes = self.file_bytes.saturating_add(keys * KEY_BYTES);
        if bytes > SMALL_PLAN_BYTES_MAX
            && let Some(large_lane) = &self.large_lane
        {
            self.permit = wait_for(large_lane).await?;
            self.large_lane = None;
        }
        Ok(())
    }
}

impl FromRequestParts<Arc<Admin>> for Uploader {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> ApiResult<Self> {
        let Operator(actor) = Operator::from_request_parts(parts, admin).await?;
        let turn = admin.settlements.uploads.turn_of(&actor.name);
        let turn = wait_for(&turn).await.map_err(|_| {
            let why = "The server is still working on your other files. Send one file at a time.";
            ApiError::new(Code::TooManyRequests, why)
        })?;
        Ok(Self { actor, turn })
    }
}

async fn wait_for(permits: &Arc<Semaphore>) -> ApiResult<OwnedSemaphorePermit> {
    match timeout(WAIT, Arc::clone(permits).acquire_owned()).await {
        Ok(Ok(permit)) => Ok(permit),
        Ok(Err(_)) | Err(_) => {
            let why = "The server is busy with other files. Nothing was changed. Try again later.";
            Err(ApiError::new(Code::Overloaded, why))
        }
    }
}

/// The response for a file that gave no plan.
pub(super) fn rejected(error: FileError) -> ApiError {
    let too_costly = |cost: String| {
        tracing::warn!(cost, "refused a file that is too costly to read");
        ApiError::unprocessable(format!(
            "Reading the file takes more than {cost}. Save it as CSV, or split it."
        ))
    };
    match error {
        FileError::Invalid(why) => ApiError::unprocessable(why),
        FileError::Encoding(why) => ApiError::wrong_encoding(why),
        FileError::Memory => too_costly(format!("{} MiB of memory", LARGE.memory_mib)),
        FileError::Time => too_costly(format!("{} s", LARGE.processor_s)),
        FileError::Process(why) => {
            tracing::warn!(why, "the process that reads a file has failed");
            let why = format!(
                "The process that reads the file has failed: {why}. Nothing was changed. Try \
                 again, and check that the server may start processes."
            );
            ApiError::new(Code::Overloaded, why)
        }
    }
}
