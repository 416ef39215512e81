//! What rules that only observe would have done.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

pub use crate::sums::Observed;

/// What a rule would have done with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum ObservedAs {
    /// The request ran twice. The rule would have prevented that.
    Prevented,
    /// The request ran twice. The rule would have allowed that, because the first result was unknown.
    Allowed,
    /// The request ran after an error. The rule would have returned the error again, or held the key.
    Blocked,
    /// The request has no key, and looks like a retry.
    Alike,
    /// The key was already used for a different request. The rule would have rejected the request.
    KeyReused,
    /// The rule would have rejected the request for another reason.
    Rejected,
}

/// A request that a rule only observed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ObservedRequest {
    /// What the rule would have done.
    pub observed_as: ObservedAs,
    /// The rule.
    pub rule: String,
    /// The client.
    pub client: String,
    /// Method and path. Empty if the rule does not store them.
    pub request: String,
    /// The ID of the last such request in the gateway's log.
    pub request_id: String,
    /// The ID of the other run of this request. Empty if there is none.
    pub other_request_id: String,
    /// Why the rule would have rejected it, as in the access log. Empty for the others.
    pub rejected: String,
    /// How often it happened.
    pub count: u64,
    /// When it happened last, in µs since the Unix epoch.
    pub last_at_us: u64,
}

/// What rules that only observe would have done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ObservationList {
    /// The numbers of the last 24 hours.
    pub day: Observed,
    /// What this server found last, at most 512. The latest comes first.
    pub requests: Vec<ObservedRequest>,
}

// === impl Observed ===

impl Observed {
    /// Requests that ran, although they had run before.
    #[must_use]
    pub const fn ran_twice(&self) -> u64 {
        self.prevented + self.allowed
    }

    /// What a day's numbers say, or `None` if no rule observes.
    #[must_use]
    pub fn summary(&self) -> Option<String> {
        if self.requests == 0 {
            return None;
        }
        let twice = self.ran_twice();
        let mut text = match twice {
            0 => format!("None of {} ran twice in the last 24 hours.", requests(self.requests)),
            _ => format!("{} ran twice in the last 24 hours.", requests(twice)),
        };
        if twice > 0 {
            text += &format!(" Latchkey would have prevented {}.", self.prevented);
        }
        if self.alike > 0 {
            let look = if self.alike == 1 { "looks like a retry" } else { "look like retries" };
            text += &format!(" {} without a key {look}.", requests(self.alike));
        }
        if self.blocked > 0 {
            let them = if self.blocked == 1 { "it" } else { "them" };
            let blocked = requests(self.blocked);
            text += &format!(" {blocked} ran after an error. Latchkey would have blocked {them}.");
        }
        let rejected = self.key_reused + self.rejected;
        if rejected > 0 {
            text += &format!(" Latchkey would have rejected {}.", requests(rejected));
        }
        Some(text)
    }
}

fn requests(number: u64) -> String {
    format!("{number} request{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_is_summed_up_in_words() {
        let none = Observed::default();
        assert_eq!(none.summary(), None);
        let quiet = Observed { requests: 9, ..none };
        assert_eq!(quiet.summary().unwrap(), "None of 9 requests ran twice in the last 24 hours.");
        let day = Observed { requests: 9000, prevented: 139, allowed: 3, ..none };
        assert_eq!(
            day.summary().unwrap(),
            "142 requests ran twice in the last 24 hours. Latchkey would have prevented 139."
        );
        let more =
            Observed { requests: 9, alike: 1, blocked: 1, key_reused: 1, rejected: 2, ..none };
        assert!(more.summary().unwrap().ends_with(
            " 1 request without a key looks like a retry. 1 request ran after an error. Latchkey \
             would have blocked it. Latchkey would have rejected 3 requests."
        ));
    }
}
