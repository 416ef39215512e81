//! What only programs for 0.7.0 use.

use serde::{Serialize, Serializer};

use crate::verdict::FindingKind;

impl Serialize for FindingKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit_variant("FindingKind", *self as u32, self.into())
    }
}
