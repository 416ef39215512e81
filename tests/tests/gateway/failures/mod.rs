//! A gateway, a server, the store or the service fails while clients pay.

mod failovers;
mod few_places;
mod frozen;
mod lost_store;
mod old_snapshots;
mod outages;
mod reported_faults;
mod scenario;
mod slow_store;
