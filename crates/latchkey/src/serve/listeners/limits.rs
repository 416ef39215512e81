//! How many connections each listener may have. Each connection needs an open file.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// The maximum for gateways: 1000 gateways, with eight workers each and two calls per worker.
pub(super) const GATEWAYS_MAX: u32 = 16_384;

/// The maximum for metrics: a few Prometheus servers.
const SCRAPERS_MAX: u32 = 64;

/// The maximum for the admin API. A dashboard has up to six.
const OPERATORS_MAX: u32 = 512;

/// The files of the store, the log, the runtime and the listeners.
const OWN_FILES: u32 = 128;

/// The maximum for each listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    pub(crate) gateways: u32,
    pub(crate) scrapers: u32,
    pub(crate) operators: u32,
}

impl Limits {
    /// The limits for a given number of open files. Gateways get most of them.
    pub(crate) fn within(files: u32) -> Self {
        let scrapers = (files / 16).min(SCRAPERS_MAX);
        let operators = (files / 8).min(OPERATORS_MAX);
        let rest = files.saturating_sub(OWN_FILES + scrapers + operators);
        Self { gateways: rest.clamp(1, GATEWAYS_MAX), scrapers, operators }
    }
}

/// Raises the limit of open files, which is often 1024, and returns it.
pub(crate) fn allow_many_files() -> u32 {
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        warn!(%error, "cannot allow more open files: gateways may have to wait for a connection");
    }
    let files = getrlimit(Resource::Nofile).current;
    // `None` means that there is no limit.
    files.and_then(|files| files.try_into().ok()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gateways_get_most_files_whatever_the_limit_is() {
        for files in [256, 1024, 4096, 20_000, u32::MAX] {
            let Limits { gateways, scrapers, operators } = Limits::within(files);
            assert!(OWN_FILES + gateways + scrapers + operators <= files, "{files}");
            assert!(gateways > scrapers + operators, "{files}");
        }
        assert_eq!(Limits::within(20_000).gateways, GATEWAYS_MAX);
    }
}
