//! Up to 0.5.0, observe mode stored placeholders instead of records. An order's placeholder has only
//! its first successful payment, and a row of its own has the number of payments.

use std::collections::BTreeMap;

use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use latchkey_core::record::placeholder::Stored;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::tables::Table;
use crate::{Collection, Driver, Name, StoreError};

#[derive(Serialize, Deserialize)]
struct PastOrder {
    payments: u64,
}

/// How many payments of this `order` servers of 0.5.0 have counted in observe mode.
///
/// # Errors
/// If the store cannot be reached.
pub async fn observed_payments(
    driver: &Driver,
    namespace: &str,
    order: Identity,
) -> Result<u64, StoreError> {
    // The name under which 0.5.0 stored the count.
    let name =
        Sha256::new().chain_update(Sha256::digest(namespace)).chain_update(order.0).finalize();
    let table = Table::<PastOrder>::new(driver.side_data(), Collection::Observed);

    let past_order = table.get(Name(name.into())).await?;
    Ok(past_order.map_or(0, |order| order.payments))
}

impl Driver {
    /// Converts the placeholders of the keys in `subjects` to records, and returns those keys that
    /// exist in the store.
    ///
    /// # Errors
    /// If the store cannot be reached.
    pub async fn adopt_observed(
        &self,
        subjects: &BTreeMap<Identity, Subject>,
    ) -> Result<Vec<Identity>, StoreError> {
        let adopting = self.update_keys(subjects, |subject, stored, now| match stored? {
            Stored::Mark(placeholder) => {
                placeholder.record(subject.clone(), now).map(Stored::Record)
            }
            Stored::Record(_) => None,
        });

        let mut existing = Vec::new();
        for (name, update) in adopting.await {
            let update = update?;
            self.update_bookkeeping(name, &update, subjects.get(&name).into_iter());
            if update.current().is_some() {
                existing.push(name);
            }
        }
        Ok(existing)
    }
}
