//! Which requests get a place, wait for one, or are refused.

mod bounds;
mod large_responses;
mod outages;
mod surges;
