//! Each change of the files in `deploy/` causes exactly one finding.

mod access;
mod bootstrap;
mod cases;
mod changes;
mod clients;
mod control_planes;
mod coverage;
mod differences;
mod dumps;
mod inputs;
mod into;
mod listening;
mod manifests;
mod manual;
mod monitoring;
mod near;
mod networks;
mod observing;
mod orders;
mod output;
mod recorded;
mod recorded_changes;
mod removal;
mod rerouting;
mod retries;
mod rules_file;
