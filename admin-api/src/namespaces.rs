//! Stores the namespaces (such as staging and production) of all gateways.
//!
//! An operator's search needs them, because the store finds a completed key by a digest that
//! includes its namespace. The server that searches may have no gateways of its own to ask.

use std::collections::BTreeSet;

use latchkey_state::endpoint::Gateways;
use latchkey_state::tables::{PlainText, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};
use sha2::{Digest as _, Sha256};

/// How many namespaces are kept. A deployment has a few.
const NAMESPACES_MAX: usize = 256;

/// Adds the namespaces of `gateways` to the store. `known` has those that this server has already
/// stored, and gets the new ones.
pub async fn add(
    driver: &Driver,
    gateways: &Gateways,
    known: &mut BTreeSet<String>,
) -> Result<(), StoreError> {
    for namespace in gateways.namespaces() {
        if known.len() < NAMESPACES_MAX && !known.contains(&namespace) {
            let name = Name(Sha256::digest(&namespace).into());
            table(driver).add(name, &namespace, Kept::Listed).await?;
            known.insert(namespace);
        }
    }
    Ok(())
}

/// The namespaces in the store.
pub(crate) async fn all(driver: &Driver) -> Result<BTreeSet<String>, StoreError> {
    let rows = table(driver).rows(NAMESPACES_MAX).await?;
    Ok(rows.into_iter().map(|(_, namespace)| namespace).collect())
}

fn table(driver: &Driver) -> Table<String, PlainText> {
    Table::with_encoding(driver.side_data(), Collection::Namespaces, PlainText)
}
