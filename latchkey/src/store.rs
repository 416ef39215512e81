//! Opens the store, for the server and for commands.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use latchkey_state::open::{connect, connect_migrated, drive};
use latchkey_state::transfer::whole_stamp;
use latchkey_state::{Collection, Driver, Inventory, StoreError, StoreUrl};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::config::Config;
use crate::stamp_file::StampFile;
use crate::text::time;
use latchkey_admin_api::token_texts;

/// `latchkey up` hides this line of its server's log.
pub(crate) const NEW_STORE_WARNING: &str = "store opened, and it is new. If you expected keys in it, stop the \
    server: their retries would run again. Set `store_must_exist` to forbid a new store";

/// The pause between attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// How often long work says that it still runs.
const PROGRESS: Duration = Duration::from_secs(5);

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

/// Opens the store, and waits for up to `wait` if it is unavailable.
///
/// # Errors
/// If the store is unavailable or unfit. There is no wait for a file.
pub async fn open(url: &StoreUrl, wait: Duration) -> Result<Arc<Driver>, OpenError> {
    let attempt = || async {
        let store = connect(url).await?;
        whole_stamp(&*store).await?;
        drive(store).await
    };
    patiently(url, wait, attempt).await
}

/// The store of a server.
pub(crate) struct ServedStore {
    pub(crate) driver: Arc<Driver>,
    pub(crate) has_tokens: bool,
    pub(crate) stamp_file: Option<Arc<StampFile>>,
}

/// Opens the store of a server, if it is whole.
pub(crate) async fn open_to_serve(config: &Config) -> Result<ServedStore, OpenError> {
    let (url, location) = (&config.store, &*config.store.to_string());
    let forbid_new = || {
        let why = "it is new or empty, and `store_must_exist` is set. Check the setting `store` and \
                   its volume, or run `latchkey store restore`. For a first start, run `latchkey init`";
        if config.store_must_exist { Err(StoreError::Unfit(why.to_owned())) } else { Ok(()) }
    };
    if let Some(prepared) = config.prepared.as_ref().filter(|prepared| !prepared.is_at(url)) {
        let why = format!(
            "if --store, --data-dir or their variables have chosen it, leave them out. {}",
            prepared.advice()
        );
        return Err(OpenError::Unfit { location: location.to_owned(), why });
    }
    let attempt = || async {
        if url.file().is_some_and(|path| !path.exists()) {
            forbid_new()?;
        }
        let secrets = config.secrets.read().await.unwrap_or_default();
        let store =
            connect_migrated(url, secrets.split_whitespace().map(str::to_owned).collect()).await?;
        let progress = |seconds: u64| info!(seconds, "still checking the store");
        with_progress(store.verify_to_serve(), progress).await?;
        // Older versions wrote no stamp, and `latchkey token create` writes none.
        let served = [Collection::Records, Collection::Statistics, Collection::Namespaces];
        if let Some(stamp) = whole_stamp(&*store).await? {
            let (id, created) = (format!("{:016x}", stamp.id), time(stamp.born_us));
            info!(
                store = location,
                id,
                created,
                last_written = time(stamp.written_at_us()),
                "store opened"
            );
        } else if lists_any(&*store, &served).await? {
            info!(store = location, "store opened");
        } else {
            forbid_new()?;
            warn!(store = location, "{NEW_STORE_WARNING}");
        }
        let driver = drive(store).await?;
        let stamp_file = check_for_loss(&driver, config).await;
        let has_tokens = !token_texts(&driver).await?.is_empty();
        Ok(ServedStore { driver, has_tokens, stamp_file })
    };
    patiently(url, config.store_wait, attempt).await
}

/// Checks for lost data before the first request. A store that is full can still replay, so a failure stops no start.
/// Background tasks repeat each step, and report its errors.
async fn check_for_loss(driver: &Driver, config: &Config) -> Option<Arc<StampFile>> {
    let Some(path) = &config.stamp_file else {
        let _later = driver.watch().await;
        return None;
    };
    let file = StampFile::open(path).await;
    let _later = file.exchange(driver).await;
    let _later = driver.watch().await;
    let _later = file.exchange(driver).await;
    Some(Arc::new(file))
}

/// Looks for damage, and gives `progress` the seconds so far.
pub(crate) async fn verify(
    store: &dyn Inventory,
    thorough: bool,
    progress: impl Fn(u64),
) -> Result<(), StoreError> {
    with_progress(store.verify(thorough), progress).await
}

/// Gives `progress` the seconds so far, until `work` ends.
pub(crate) async fn with_progress<T>(work: impl Future<Output = T>, progress: impl Fn(u64)) -> T {
    let mut work = pin!(work);
    let started = Instant::now();
    loop {
        match timeout(PROGRESS, &mut work).await {
            Ok(result) => return result,
            Err(_) => progress(started.elapsed().as_secs()),
        }
    }
}

/// Uses the lists, since a server may lack the right to scan.
pub(crate) async fn lists_any(
    store: &dyn Inventory,
    collections: &[Collection],
) -> Result<bool, StoreError> {
    for collection in collections {
        if !store.list(*collection, None, 1).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn patiently<T, F: Future<Output = Result<T, StoreError>>>(
    url: &StoreUrl,
    wait: Duration,
    attempt: impl Fn() -> F,
) -> Result<T, OpenError> {
    let (started, location, mut waiting) = (Instant::now(), url.to_string(), false);
    loop {
        let why = match attempt().await {
            Ok(opened) => return Ok(opened),
            Err(error) if error.is_temporary() && url.file().is_none() => error.reason().to_owned(),
            Err(
                StoreError::Down(why)
                | StoreError::Late(why)
                | StoreError::Busy(why)
                | StoreError::Unfit(why),
            ) => {
                return Err(OpenError::Unfit { location, why });
            }
            Err(other) => return Err(OpenError::Unfit { location, why: other.to_string() }),
        };
        let left = wait.saturating_sub(started.elapsed());
        if left.is_zero() {
            return Err(OpenError::Unavailable { location, why });
        }
        if !std::mem::replace(&mut waiting, true) {
            warn!(store = location, %why, wait_s = wait.as_secs(), "waiting for the store");
        }
        sleep(PAUSE.min(left)).await;
    }
}
