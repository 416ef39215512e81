//! Waits for conditions, with a deadline.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};

/// Long enough for a busy machine. Only tests that fail wait this long.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The time between two checks.
const LOOK: Duration = Duration::from_millis(20);

/// Calls `look` until it returns a value.
///
/// # Errors
/// When it does not within [`DEADLINE`], with the last error of `look`.
pub async fn until<T>(
    what: &str,
    look: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    until_within(DEADLINE, what, look).await
}

/// Like [`until`], for something that the product itself delays for as long as [`DEADLINE`].
///
/// # Errors
/// When `look` returns no value within `deadline`.
pub async fn until_within<T>(
    deadline: Duration,
    what: &str,
    mut look: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    let started = Instant::now();
    loop {
        let seen = look().await;
        if let Ok(Some(value)) = seen {
            return Ok(value);
        }
        if started.elapsed() > deadline {
            return match seen {
                Err(error) => Err(error.context(format!("waited {deadline:?} until {what}"))),
                Ok(_) => bail!("waited {deadline:?} until {what}"),
            };
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// The result of `work`, which must come within [`DEADLINE`].
///
/// # Errors
/// When it does not, or `work` fails.
pub async fn within<T>(
    what: &str,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::time::timeout(DEADLINE, work)
        .await
        .with_context(|| format!("{what} took longer than {DEADLINE:?}"))?
}

/// Like [`until`], but panics after [`DEADLINE`].
pub async fn until_some<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    until(what, async || Ok(look().await)).await.unwrap()
}

/// Like [`until_some`], but blocks the thread.
pub fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = look() {
            return value;
        }
        assert!(started.elapsed() < DEADLINE, "waited {DEADLINE:?} until {what}");
        std::thread::sleep(LOOK);
    }
}
