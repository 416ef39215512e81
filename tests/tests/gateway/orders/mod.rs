//! Rules with `once_per`: each order is paid once, whatever key a request has.

mod changes;
mod crowds;
mod identity;
mod tries;
