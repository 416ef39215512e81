//! Writes the namespaces of this server's gateways to the store, so that any server can find their
//! keys. A namespace names a deployment, such as staging, and is part of the digest under which a
//! key is stored.

use std::collections::BTreeSet;
use std::sync::Arc;

use latchkey_admin_api::namespaces;
use latchkey_state::Driver;
use latchkey_state::endpoint::Endpoint;

use super::context::Context;
use super::runner::{Task, TaskError};

pub(super) struct StoreNamespaces {
    driver: Arc<Driver>,
    endpoint: Endpoint,
    stored: BTreeSet<String>,
}

impl Task for StoreNamespaces {
    fn new(context: &Context) -> Option<Self> {
        Some(Self {
            driver: context.driver.clone(),
            endpoint: context.endpoint.clone(),
            stored: BTreeSet::new(),
        })
    }

    async fn run(&mut self) -> Result<(), TaskError> {
        Ok(namespaces::add(&self.driver, self.endpoint.gateways(), &mut self.stored).await?)
    }
}
