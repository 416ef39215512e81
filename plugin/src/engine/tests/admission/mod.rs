//! Which requests get a place, wait for one, or are refused.

mod bounds;
mod outages;
mod surges;
