//! Reads request bodies within limits of memory and time that the caller sets.
//!
//! The sender controls a body's size and speed. So each listener has a memory quota for bodies,
//! called room, and each body has a timeout.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Bytes, HttpBody as _};
use axum::extract::rejection::{BytesRejection, FailedToBufferBody};
use axum::extract::{DefaultBodyLimit, FromRequest as _, Request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Reads the bodies of all requests to one listener.
#[derive(Clone, Debug)]
pub struct BodyReader {
    room: Arc<Semaphore>,
    timeout: Duration,
}

/// The memory that a request takes up, until this is dropped: a permit of the caller's own quota,
/// if it has one, and a permit of the listener's.
#[derive(Debug)]
pub struct Room(
    #[expect(dead_code, reason = "only dropped, never read")] [Option<OwnedSemaphorePermit>; 2],
);

/// Why a body was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyError {
    /// The wait for the listener's memory quota timed out.
    NoRoom,
    /// The body is longer than the limit.
    TooLarge,
    /// The body did not arrive in time.
    TooSlow,
    /// The connection failed before the body's end.
    Incomplete,
}

// === impl BodyReader ===

impl BodyReader {
    /// A reader that buffers at most `bytes` at once. `timeout` covers both the wait for memory and
    /// the read.
    #[must_use]
    pub fn new(bytes: usize, timeout: Duration) -> Self {
        Self { room: Arc::new(Semaphore::new(bytes)), timeout }
    }

    /// Reads a body of up to `limit` bytes. Reserves memory for the declared length, or for `limit`
    /// without one.
    ///
    /// # Errors
    /// See [`BodyError`].
    pub async fn read(&self, request: Request, limit: u32) -> Result<(Bytes, Room), BodyError> {
        self.read_within(None, request, limit).await
    }

    /// Reads a body of up to `limit` bytes within both the listener's memory quota and the caller's
    /// own, `share`.
    pub(super) async fn read_within(
        &self,
        share: Option<&Arc<Semaphore>>,
        mut request: Request,
        limit: u32,
    ) -> Result<(Bytes, Room), BodyError> {
        if request.body().size_hint().lower() > limit.into() {
            return Err(BodyError::TooLarge);
        }

        let deadline = Instant::now() + self.timeout;
        let declared = request.body().size_hint().exact();
        let length = declared.and_then(|length| u32::try_from(length).ok()).unwrap_or(limit);
        let room = self.reserve(share, length, deadline).await?;

        DefaultBodyLimit::max(limit as usize).apply(&mut request);
        match timeout_at(deadline, Bytes::from_request(request, &())).await {
            Ok(Ok(bytes)) => Ok((bytes, room)),
            Ok(Err(BytesRejection::FailedToBufferBody(FailedToBufferBody::LengthLimitError(
                _,
            )))) => Err(BodyError::TooLarge),
            Ok(Err(_)) => Err(BodyError::Incomplete),
            Err(_) => Err(BodyError::TooSlow),
        }
    }

    /// Reserves `length` bytes of the memory quota, waiting until `deadline`.
    pub(super) async fn reserve(
        &self,
        share: Option<&Arc<Semaphore>>,
        length: u32,
        deadline: Instant,
    ) -> Result<Room, BodyError> {
        let of_caller = match share {
            Some(share) => Some(acquire(share, length, deadline).await?),
            None => None,
        };
        let of_listener = acquire(&self.room, length, deadline).await?;
        Ok(Room([of_caller, Some(of_listener)]))
    }
}

async fn acquire(
    quota: &Arc<Semaphore>,
    bytes: u32,
    deadline: Instant,
) -> Result<OwnedSemaphorePermit, BodyError> {
    match timeout_at(deadline, Arc::clone(quota).acquire_many_owned(bytes)).await {
        Ok(Ok(permit)) => Ok(permit),
        // The semaphores are never closed, so only the timeout can occur.
        Ok(Err(_)) | Err(_) => Err(BodyError::NoRoom),
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use futures_util::stream::pending;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(5);

    fn request(body: impl Into<Body>) -> Request {
        Request::new(body.into())
    }

    /// A body that does not say how long it is.
    fn chunked(text: &'static str) -> Request {
        request(Body::from_stream(futures_util::stream::iter([Ok::<_, std::io::Error>(text)])))
    }

    fn unfinished() -> Request {
        request(Body::from_stream(pending::<Result<Bytes, std::io::Error>>()))
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_waits_for_memory_until_another_request_ends() {
        let reader = BodyReader::new(11, TIMEOUT);
        let (bytes, room) = reader.read(chunked("one"), 8).await.unwrap();
        assert_eq!(bytes, "one");
        assert_eq!(reader.read(request("two"), 8).await.unwrap().0, "two", "a short one fits");
        assert_eq!(reader.read(chunked("two"), 8).await.unwrap_err(), BodyError::NoRoom);
        let waiting = reader.read(chunked("three"), 8);
        let ending = async {
            tokio::time::sleep(TIMEOUT / 2).await;
            drop(room);
        };
        let (read, ()) = tokio::join!(waiting, ending);
        assert_eq!(read.unwrap().0, "three");
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_times_out_frees_its_reserved_memory() {
        let reader = BodyReader::new(10, TIMEOUT);
        assert_eq!(reader.read(unfinished(), 10).await.unwrap_err(), BodyError::TooSlow);
        assert!(reader.read(request("one"), 10).await.is_ok());
    }

    #[tokio::test]
    async fn a_body_over_the_limit_is_rejected_with_or_without_a_declared_length() {
        let reader = BodyReader::new(10, TIMEOUT);
        assert_eq!(reader.read(request("four"), 3).await.unwrap_err(), BodyError::TooLarge);
        let chunks = futures_util::stream::iter(["two", "two"].map(Ok::<_, std::io::Error>));
        let chunked = request(Body::from_stream(chunks));
        assert_eq!(reader.read(chunked, 3).await.unwrap_err(), BodyError::TooLarge);
    }
}
