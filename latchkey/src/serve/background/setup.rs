//! Describes this server in the store, for `latchkey check --production`.

use std::sync::Arc;

use latchkey_admin_api::GatewaySecrets;
use latchkey_admin_api::setup::note_server;
use latchkey_api::overview::setup::ServerSetup;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;
use parking_lot::Mutex;

use super::context::Context;
use super::runner::{Task, TaskError};
use crate::serve::health::StoreHealth;
use crate::stamp_file::StampFile;

pub(super) struct DescribeServer {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    health: Arc<StoreHealth>,
    secrets: GatewaySecrets,
    setup: Arc<Mutex<ServerSetup>>,
    stamp_file: Option<Arc<StampFile>>,
}

impl Task for DescribeServer {
    fn new(
        Context { driver, endpoint, health, secrets, setup, stamp_file, .. }: &Context,
    ) -> Option<Self> {
        Some(Self {
            driver: driver.clone(),
            endpoint: endpoint.clone(),
            health: health.clone(),
            secrets: secrets.clone(),
            setup: setup.clone(),
            stamp_file: stamp_file.clone(),
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let remembers_store = match &self.stamp_file {
            Some(file) => file.remembers_store().await,
            None => false,
        };
        let setup = ServerSetup {
            remembers_store,
            is_checked_by_envoy: self.health.is_checked_by_envoy(),
            ..self.setup.lock().clone()
        };
        Ok(note_server(&self.driver, &self.endpoint, &self.secrets.signer().await, setup).await?)
    }
}
