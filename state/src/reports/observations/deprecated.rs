//! Reads an order's payment count, which servers of 0.5.0 stored separately in observe mode. The
//! order itself was stored with only its first successful payment.

use latchkey_core::key::identity::Identity;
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
pub async fn payments(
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
