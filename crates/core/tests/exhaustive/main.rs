//! The exhaustive model of the transitions. It is a program of its own, so that the unit tests need no optimisation.

#[path = "../../src/transition/tests/fixture.rs"]
#[expect(dead_code, reason = "the unit tests use the rest")]
mod fixture;
mod model;
#[path = "../../src/transition/tests/sender.rs"]
#[expect(dead_code, reason = "the unit tests use the rest")]
mod sender;

// The files that the unit tests share name these modules with `crate::`.
use latchkey_core::*;
