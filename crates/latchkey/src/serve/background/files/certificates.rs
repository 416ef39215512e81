//! Gives the listeners their new certificates whenever the files change.

use super::watched::{WakeUp, WatchedFiles, wait_for_period_or_reload};
use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError, Timer};
use crate::serve::listeners::certificate::CertificateSource;

pub(crate) struct FollowCertificates {
    certificates: Vec<WatchedCertificate>,
}

struct WatchedCertificate {
    source: CertificateSource,
    watched: WatchedFiles,
}

impl Task for FollowCertificates {
    fn new(context: &Context) -> Option<Self> {
        let mut certificates = Vec::new();
        for source in &context.certificate_sources {
            let watched = WatchedFiles::new(source.files.paths(), source.files.key.clone());
            certificates.push(WatchedCertificate { source: source.clone(), watched });
        }
        (!certificates.is_empty()).then_some(Self { certificates })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        // An invalid authority for gateways must not keep a new certificate from the other
        // listeners.
        let mut result = Ok(());
        for WatchedCertificate { source, watched } in &mut self.certificates {
            let read_again = || source.read_again().map_err(|error| error.to_string());
            let applied = watched.apply_if_changed(read_again).await;
            result = result.and(applied);
        }
        result
    }

    async fn wait(&mut self, timer: &mut Timer) {
        if wait_for_period_or_reload(timer).await == WakeUp::Reload {
            for certificate in &mut self.certificates {
                certificate.watched.forget_contents();
            }
        }
    }
}
