//! What administrators do to a store, through the whole product. The service's ledger says what ran twice.

mod copies;
mod duplicates;
mod files;
mod losses;
mod mute;
mod page;
mod released;
mod signs;
mod site;
mod slow_store;
mod trust;
mod upkeep;
