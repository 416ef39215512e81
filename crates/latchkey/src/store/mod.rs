//! Opens the store, for the server and for commands.
//!
//! A store's *stamp* is the entry with its id and the time of its last write. `expected` is the id
//! that `latchkey init` has saved on this machine, with the last stamp that a server has seen here.

pub(crate) mod stamp_file;

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_core::data_loss::{Expected, Found, Verdict, judge};
use latchkey_state::open::{connect_migrated, drive};
use latchkey_state::transfer::find;
use latchkey_state::{Driver, StoreError, StoreUrl};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use self::stamp_file::StampFile;
use crate::config::Config;
use crate::text::time;
use latchkey_admin_api::token_texts;

/// The log's target for [`NEW_STORE_WARNING`], which `latchkey up` turns off.
pub(crate) const NEW_STORE_TARGET: &str = "latchkey::store::new";

const NEW_STORE_WARNING: &str = "store opened, and it is new. If you expected keys in it, stop the \
    server: their retries would run again. Set `store_must_exist` to forbid a new store";

const NO_STAMP_FILE: &str = "`data_dir` has no `last-write` file, so this start cannot tell the \
    store from an old copy. That is right for a new server. Otherwise stop the server, and bring \
    that file from its former `data_dir`";

const MUST_EXIST: &str = "it is new or empty, and `store_must_exist` or an earlier `latchkey init` \
    forbids that. Check --config, the setting `store` and its volume, or run \
    `latchkey store restore`. For a first start, run `latchkey init` with this server's --config. \
    For a trial next to your real store, pass --store-must-exist=false";

pub(crate) const ANOTHER: &str = "it is not the store that `latchkey init` has prepared here, so \
    retries would run again. Check its address and its volume. If you have replaced the store on \
    purpose, run `latchkey init` again";

/// The pause between attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How often long work says that it still runs.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The store cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The store did not answer in time.
    #[error("cannot open {location}: {why}. Start the store, or increase `store_wait_s`.")]
    Unavailable {
        /// The store, without its password.
        location: String,
        /// The last error.
        why: String,
    },
    /// You have to change the store or the setting `store`.
    #[error("cannot open {location}: {why}.")]
    Unfit {
        /// The store, without its password.
        location: String,
        /// What to change.
        why: String,
    },
}

/// Fails for a store that must not be used: another than the `expected` one, one that has moved, or
/// a new one if it `must_exist`. An old copy passes, so that its loss gets recorded.
pub(crate) fn admit(
    found: &Found,
    expected: Option<&Expected>,
    must_exist: bool,
) -> Result<(), StoreError> {
    match judge(found, expected) {
        Verdict::New if must_exist => Err(StoreError::Absent),
        Verdict::Another => Err(StoreError::Unfit(ANOTHER.to_owned())),
        Verdict::Moved(address) => Err(StoreError::moved(&address)),
        Verdict::Same | Verdict::New | Verdict::Older => Ok(()),
    }
}

pub(crate) fn init_command(settings: &Path, url: &StoreUrl) -> String {
    let start = format!("latchkey init --config '{}'", settings.display());
    if url.has_password() {
        return format!("{start}  # with the store's URL in LATCHKEY_STORE");
    }
    format!("{start} --store '{}'", url.clone().absolute().without_password())
}

/// The store of a server.
pub(crate) struct ServedStore {
    pub(crate) driver: Arc<Driver>,
    /// Whether the store has any token for operators.
    pub(crate) has_tokens: bool,
    pub(crate) stamp_file: Option<Arc<StampFile>>,
}

/// Opens the store of a server, unless it is the wrong store or is damaged.
pub(crate) async fn open_to_serve(config: &Config) -> Result<ServedStore, OpenError> {
    let mut url = config.store.clone();
    if config.store_must_exist {
        url = url.existing();
    }
    let unfit = |why| OpenError::Unfit { location: url.to_string(), why };

    let prepared = config.prepared.as_ref();
    if let Some(prepared) = prepared
        && !prepared.is_at(&url)
    {
        return Err(unfit(format!(
            "`latchkey init` has prepared {} here. On another store, or on an old copy, retries \
             would run again. If this is the new address of your store, run:\n  {}\nFor a drill on \
             a copy, pass --store and --store-must-exist=false, without --config",
            prepared.url.address(),
            init_command(&prepared.settings, &url)
        )));
    }

    let expected = stamp_file::expected(prepared).map_err(unfit)?;
    retry_while_unavailable(&url, config.store_wait, || open_once(config, &url, expected)).await
}

async fn open_once(
    config: &Config,
    url: &StoreUrl,
    expected: Option<Expected>,
) -> Result<ServedStore, StoreError> {
    let secrets = config.secrets.read().await.unwrap_or_default();
    let secrets = secrets.split_whitespace().map(str::to_owned).collect();
    let store = connect_migrated(url, secrets).await?;

    let found = find(&*store).await?;
    admit(&found, expected.as_ref(), config.store_must_exist)?;
    let progress = |seconds: u64| info!(seconds, "still checking the store");
    with_progress(store.verify_to_serve(), progress).await?;
    log_opened(&url.to_string(), &found, expected);

    // The check for lost data must get the saved stamp before the first request. A store that is
    // full can still replay, so a failure stops no start. Background tasks repeat each step, and
    // report its errors.
    let driver = drive(store).await?;
    driver.exchange_seen_stamp(expected.and_then(|expected| expected.seen), None);
    let _retried_later = driver.watch().await;

    let mut stamp_file = None;
    if let Some(prepared) = &config.prepared
        && let Some(expected) = expected
    {
        let file = StampFile::new(prepared, expected);
        let _retried_later = file.exchange(&driver).await;
        stamp_file = Some(Arc::new(file));
    }

    let has_tokens = !token_texts(&driver).await?.is_empty();
    Ok(ServedStore { driver, has_tokens, stamp_file })
}

fn log_opened(location: &str, found: &Found, expected: Option<Expected>) {
    // `init` itself writes the first stamp, at the store's birth. Only a later one shows a server.
    let was_served = found.stamp.as_ref().is_some_and(|stamp| stamp.at_us.0 > stamp.born_us.0 + 1);
    if was_served && expected.is_some_and(|expected| expected.seen.is_none()) {
        warn!("{NO_STAMP_FILE}");
    }

    match &found.stamp {
        Some(stamp) => info!(
            store = location,
            id = format!("{:016x}", stamp.id),
            created = time(stamp.born_us),
            last_written = time(stamp.written_at()),
            "store opened"
        ),
        None if found.has_data => info!(store = location, "store opened"),
        None => warn!(target: NEW_STORE_TARGET, store = location, "{NEW_STORE_WARNING}"),
    }
}

/// Why a store does not open.
pub(crate) fn why(error: &StoreError) -> String {
    if matches!(error, StoreError::Damaged(_) | StoreError::Unreadable(_)) {
        return error.to_string();
    }
    if *error == StoreError::Absent {
        return MUST_EXIST.to_owned();
    }
    error.reason().to_owned()
}

/// Gives `progress` the seconds so far, until `work` ends.
pub(crate) async fn with_progress<T>(work: impl Future<Output = T>, progress: impl Fn(u64)) -> T {
    let mut work = pin!(work);
    let started = Instant::now();
    loop {
        match timeout(PROGRESS_INTERVAL, &mut work).await {
            Ok(result) => return result,
            Err(_) => progress(started.elapsed().as_secs()),
        }
    }
}

/// Waits for up to `wait` if the store is unavailable. There is no wait for a file.
async fn retry_while_unavailable<T, F: Future<Output = Result<T, StoreError>>>(
    url: &StoreUrl,
    wait: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, OpenError> {
    let started = Instant::now();
    let location = url.to_string();
    let mut has_warned = false;

    loop {
        let why = match attempt().await {
            Ok(opened) => return Ok(opened),
            Err(error) if error.is_temporary() && url.file().is_none() => why(&error),
            Err(error) => return Err(OpenError::Unfit { location, why: why(&error) }),
        };

        let left = wait.saturating_sub(started.elapsed());
        if left.is_zero() {
            return Err(OpenError::Unavailable { location, why });
        }
        if !has_warned {
            has_warned = true;
            warn!(store = location, %why, wait_s = wait.as_secs(), "waiting for the store");
        }
        sleep(RETRY_PAUSE.min(left)).await;
    }
}
