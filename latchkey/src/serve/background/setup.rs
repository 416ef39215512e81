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

pub(super) struct DescribeServer {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    health: Arc<StoreHealth>,
    secrets: GatewaySecrets,
    setup: Arc<Mutex<ServerSetup>>,
}

impl Task for DescribeServer {
    fn new(Context { driver, endpoint, health, secrets, setup, .. }: &Context) -> Option<Self> {
        Some(Self {
            driver: driver.clone(),
            endpoint: endpoint.clone(),
            health: health.clone(),
            secrets: secrets.clone(),
            setup: setup.clone(),
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        let setup = ServerSetup {
            is_checked_by_envoy: self.health.is_checked_by_envoy(),
            ..self.setup.lock().clone()
        };
        Ok(note_server(&self.driver, &self.endpoint, &self.secrets.signer().await, setup).await?)
    }
}
