//! Streams the CSV result of a settlement (a bulk decision of stuck keys) one part (a stored batch
//! of lines) at a time, so that a slow download holds little memory.

use std::io;
use std::sync::Arc;

use axum::body::Body;
use futures_util::stream::try_unfold;
use latchkey_api::csv::BYTE_ORDER_MARK;
use latchkey_api::problem::Code;

use super::parts;
use super::progress::Progress;
use crate::Admin;
use crate::auth::{Actor, Proof};
use crate::http::problem::{ApiError, ApiResult};
use crate::http::slots::Slot;

/// How many results one operator can download at once.
const DOWNLOADS_MAX: usize = 4;

struct Download {
    admin: Arc<Admin>,
    progress: Progress,
    /// How the reader signed in.
    proof: Option<Proof>,
    next_part: usize,
    /// Counts towards [`DOWNLOADS_MAX`] until it is dropped.
    _slot: Slot,
}

/// Starts a download of the settlement that `progress` describes, and returns the response's body.
/// Fails if `actor` has [`DOWNLOADS_MAX`] downloads running, or if a part cannot be read.
pub(crate) async fn start(admin: Arc<Admin>, actor: &Actor, progress: Progress) -> ApiResult<Body> {
    let Some(slot) = admin.settlements.downloads.take(&actor.name, DOWNLOADS_MAX) else {
        let why = "Your other downloads are still running. Wait until one ends, or cancel it.";
        return Err(ApiError::new(Code::TooManyRequests, why));
    };
    // Check first that all parts can be read. Once the response has begun, it can only break off,
    // and cannot say that a part is missing.
    for number in 0..progress.parts {
        parts::read(&admin, &progress, number).await?;
    }
    let proof = actor.proof.clone();
    let download = Download { admin, progress, proof, next_part: 0, _slot: slot };
    Ok(Body::from_stream(try_unfold(download, Download::next_text)))
}

impl Download {
    /// The CSV lines of the next part, or `None` after the last one. It breaks off if the reader's
    /// token or session has ended.
    async fn next_text(mut self) -> io::Result<Option<(String, Self)>> {
        if self.next_part >= self.progress.parts {
            return Ok(None);
        }
        self.admin.access.check_reader(&self.admin.driver, self.proof.as_ref()).await?;
        let (part, _) = parts::read(&self.admin, &self.progress, self.next_part)
            .await
            .map_err(|error| io::Error::other(error.detail))?;
        let mut text = if self.next_part == 0 { BYTE_ORDER_MARK.to_owned() } else { String::new() };
        part.print(&mut text);
        self.next_part += 1;
        Ok(Some((text, self)))
    }
}
