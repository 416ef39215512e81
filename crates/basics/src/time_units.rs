//! Units of time. Settings count seconds, and records count microseconds.

/// A minute, in s.
pub const MINUTE_S: u64 = 60;

/// An hour, in s.
pub const HOUR_S: u64 = 60 * MINUTE_S;

/// A day, in s.
pub const DAY_S: u64 = 24 * HOUR_S;

/// A second, in µs.
pub const SECOND_US: u64 = 1_000_000;

/// A minute, in µs.
pub const MINUTE_US: u64 = MINUTE_S * SECOND_US;

/// An hour, in µs.
pub const HOUR_US: u64 = HOUR_S * SECOND_US;

/// A day, in µs.
pub const DAY_US: u64 = DAY_S * SECOND_US;
