//! Summarizes the statistics of observe mode (not enforced) as readable sentences.

use crate::Observed;

impl Observed {
    /// Requests that ran, although they had run before.
    #[must_use]
    pub const fn ran_twice(&self) -> u64 {
        self.prevented + self.allowed
    }

    /// Requests that would have got an error because of their key.
    #[must_use]
    pub const fn would_reject(&self) -> u64 {
        self.key_reused + self.rejected
    }

    /// Summarizes the last 24 hours of observe mode in sentences. `None` if no request was
    /// observed.
    #[must_use]
    pub fn summary(&self) -> Option<String> {
        if self.requests == 0 {
            return None;
        }

        let twice = self.ran_twice();
        let all = requests(self.requests);
        let mut text = match (self.orders_paid_twice, twice) {
            (0, 0) if self.cannot_tell > 0 || self.resent > 0 => {
                format!("None of {all} is known to have run twice in the last 24 hours.")
            }
            (0, 0) => format!("None of {all} ran twice in the last 24 hours."),
            (0, _) => format!("{twice} of {all} ran twice in the last 24 hours."),
            (orders, 0) => paid_twice(orders),
            (orders, _) => format!("{} {twice} of {all} ran twice.", paid_twice(orders)),
        };

        if twice > 0 {
            text += &format!(" Latchkey would have prevented {} of them.", self.prevented);
        }

        if self.resent > 0 {
            text += &format!(
                " Envoy itself retried {}, and does not say whether the first try reached your \
                 service.",
                requests(self.resent)
            );
        }

        if self.alike > 0 {
            let look = if self.alike == 1 { "looks like a retry" } else { "look like retries" };
            text += &format!(" {} with a new key or none {look}.", requests(self.alike));
        }

        if self.blocked > 0 {
            let them = if self.blocked == 1 { "it" } else { "them" };
            let blocked = requests(self.blocked);
            text += &format!(
                " {blocked} ran after an error or another try. Latchkey would have blocked {them}."
            );
        }

        let rejected = self.would_reject();
        if rejected > 0 {
            text += &format!(" Latchkey would have rejected {}.", requests(rejected));
        }

        if self.cannot_tell > 0 {
            text += &format!(
                " Latchkey cannot tell what enforcing would have done with {}.",
                requests(self.cannot_tell)
            );
        }

        if self.alike > 0 || self.key_reused > 0 {
            text += " Clients should keep the key for retries, and make a new key after each final \
                     answer.";
        }

        Some(text)
    }
}

fn paid_twice(orders: u64) -> String {
    let were = if orders == 1 { "order was" } else { "orders were" };
    format!(
        "{orders} {were} paid twice in the last 24 hours. Latchkey would have let each order pay \
         once."
    )
}

fn requests(number: u64) -> String {
    format!("{number} request{}", if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_observe_mode_statistics_is_summarized_in_sentences() {
        let none = Observed::default();
        assert_eq!(none.summary(), None);
        let quiet = Observed { requests: 9, ..none };
        assert_eq!(quiet.summary().unwrap(), "None of 9 requests ran twice in the last 24 hours.");
        let day = Observed { requests: 9000, prevented: 139, allowed: 3, ..none };
        assert_eq!(
            day.summary().unwrap(),
            "142 of 9000 requests ran twice in the last 24 hours. Latchkey would have prevented 139 of them."
        );
        assert_eq!(
            Observed { orders_paid_twice: 1, ..quiet }.summary().unwrap(),
            "1 order was paid twice in the last 24 hours. Latchkey would have let each order pay once."
        );
        let both = Observed { orders_paid_twice: 2, ..day }.summary().unwrap();
        assert!(both.starts_with("2 orders were") && both.contains(" 142 of 9000 "), "{both}");
        assert!(Observed { resent: 7, ..quiet }.summary().unwrap().starts_with(
            "None of 9 requests is known to have run twice in the last 24 hours. Envoy itself retried 7 requests,"
        ));
        let more =
            Observed { requests: 9, alike: 1, blocked: 1, key_reused: 1, rejected: 2, ..none };
        assert!(more.summary().unwrap().ends_with(
            " 1 request with a new key or none looks like a retry. 1 request ran after an error or another try. Latchkey \
             would have blocked it. Latchkey would have rejected 3 requests. Clients should keep the \
             key for retries, and make a new key after each final answer."
        ));
    }
}
