//! Reloads the tokens with which gateways authenticate to this server, whenever their file changes.

use std::path::PathBuf;

use latchkey_state::endpoint::Endpoint;

use super::watched::{WakeUp, WatchedFiles, wait_for_period_or_reload};
use crate::config::read_tokens;
use crate::serve::background::context::Context;
use crate::serve::background::runner::{Task, TaskError, Timer};

pub(crate) struct FollowTokenFile {
    endpoint: Endpoint,
    file: PathBuf,
    watched: WatchedFiles,
}

impl Task for FollowTokenFile {
    fn new(context: &Context) -> Option<Self> {
        let file = context.token_file.clone()?;
        // The watcher warns if other users can read the secret file, which here is the only file.
        let secret_file = file.clone();
        let watched = WatchedFiles::new(vec![file.clone()], secret_file);
        Some(Self { endpoint: context.endpoint.clone(), file, watched })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let replace_tokens = || {
            self.endpoint.replace_tokens(read_tokens(&self.file)?);
            Ok(())
        };
        self.watched.apply_if_changed(replace_tokens).await
    }

    async fn wait(&mut self, timer: &mut Timer) {
        if wait_for_period_or_reload(timer).await == WakeUp::Reload {
            self.watched.forget_contents();
        }
    }
}
