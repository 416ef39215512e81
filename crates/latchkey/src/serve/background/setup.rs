//! Describes this server in the store, for `latchkey check --production`.

use latchkey_admin_api::setup::note_server;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct DescribeServer(Context);

impl Task for DescribeServer {
    fn new(context: &Context) -> Option<Self> {
        Some(Self(context.clone()))
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let Context { driver, endpoint, health, secrets, setup, stamp_file, .. } = &self.0;
        let mut server = setup.lock().clone();
        server.is_checked_by_envoy = health.is_checked_by_envoy();
        if let Some(file) = stamp_file {
            server.remembers_store = file.remembers_store().await;
        }
        Ok(note_server(driver, endpoint, &secrets.signer().await, server).await?)
    }
}
