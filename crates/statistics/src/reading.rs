//! Reads [`Sums`] by the table of statistics. The derived code would add 10 kB to the dashboard.

use std::fmt;

use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};

use crate::Sums;

struct SumsVisitor;

impl<'de> Deserialize<'de> for Sums {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(SumsVisitor)
    }
}

impl<'de> Visitor<'de> for SumsVisitor {
    type Value = Sums;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("numbers of requests")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut members: M) -> Result<Sums, M::Error> {
        let mut sums = Sums::default();
        while let Some(name) = members.next_key::<String>()? {
            match name.as_str() {
                "results" => sums.results = members.next_value()?,
                "observed" => sums.observed = members.next_value()?,
                "claim_ms" => sums.claim_ms = members.next_value()?,
                "complete_ms" => sums.complete_ms = members.next_value()?,
                name => match sums.number_named(name) {
                    Some(number) => *number = members.next_value()?,
                    // Skip a counter that only a later version knows.
                    None => {
                        members.next_value::<IgnoredAny>()?;
                    }
                },
            }
        }
        Ok(sums)
    }
}
