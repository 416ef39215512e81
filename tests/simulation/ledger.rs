//! What has really happened to the money, and what each party has heard of it. Latchkey sees none of this.

use std::collections::BTreeSet;

use crate::clients::Tab;

#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) orders: Vec<Order>,
    pub(crate) keys: Vec<Key>,
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) tabs: Vec<Tab>,
    /// The upstream keys and fences that the service has closed before it knew the key.
    pub(crate) closed_before_arrival: Vec<(serde_json::Value, u64)>,
    /// Until when a proxy answers all payments with 503.
    pub(crate) maintenance_until_us: u64,
    /// The pending payments whose failure the service has yet to tell the admin API.
    pub(crate) untold_failures: usize,
}

pub(crate) struct Order {
    pub(crate) client: &'static str,
    /// Another client has an order with the same number.
    pub(crate) number: String,
    /// When each server last worked on the order.
    pub(crate) handled_at_us: [Option<u64>; 2],
    /// Whether a server has died soon after that.
    pub(crate) has_lost_server: bool,
}

#[derive(Default)]
pub(crate) struct Key {
    pub(crate) name: String,
    pub(crate) order: usize,
    /// Under `once_per`, two tabs can have the same card.
    pub(crate) card: usize,
    /// Whether its requests lack the key. The ledger still knows them by its name.
    pub(crate) is_unsent: bool,
    /// What the service gets in its place. Empty before the first attempt.
    pub(crate) upstream_key: String,
    /// Whether the service remembers a step of this key, and so never charges it again.
    pub(crate) has_step: bool,
    /// The service has promised that no attempt up to this fence takes effect.
    pub(crate) closed_up_to: u64,
    pub(crate) success_stored_at_us: Option<u64>,
    /// Whether an operator has recorded it as paid while its payment was only authorised.
    pub(crate) is_paid_by_file: bool,
    /// Whether an operator has recorded it as failed after another key had paid its order.
    pub(crate) is_failed_for_other_key: bool,
    /// The bodies of the stored successes that clients have got.
    pub(crate) receipts: BTreeSet<String>,
    pub(crate) heard_success: Option<String>,
    pub(crate) heard_decline: Option<String>,
    /// A pending payment does not count, because it fails.
    pub(crate) has_heard_order_completed: bool,
}

/// What the service's records say about an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Booking {
    /// The service is still working, and its records show nothing.
    Working,
    /// The service is still working, and its records show an authorisation.
    Authorised,
    /// The service has answered 202, and the payment will fail.
    Pending,
    Charged,
    Declined,
    Nothing,
}

/// One request that a gateway has sent to the service.
pub(crate) struct Attempt {
    pub(crate) key: usize,
    /// Its number among the attempts of its key, from 1.
    pub(crate) number: usize,
    pub(crate) fence: u64,
    pub(crate) gateway: usize,
    /// The gateway's call or stream.
    pub(crate) call: u32,
    pub(crate) began_us: u64,
    pub(crate) ended_us: u64,
    pub(crate) booking: Booking,
    /// Whether its connection was refused, so that the service has not got it.
    pub(crate) is_refused: bool,
    /// Whether a proxy has answered in place of the service.
    pub(crate) is_given_up: bool,
    /// Whether its payment is or was pending.
    pub(crate) was_pending: bool,
    /// When the gateway got the service's decline.
    pub(crate) declined_to_gateway_at_us: Option<u64>,
}

impl Attempt {
    pub(crate) const fn is_running(&self) -> bool {
        matches!(self.booking, Booking::Working | Booking::Authorised)
    }
}

impl Ledger {
    pub(crate) fn key_named(&self, name: &str) -> usize {
        self.keys.iter().position(|key| key.name == name).expect("a client has made the key")
    }

    pub(crate) fn attempts_of(&self, key: usize) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(move |attempt| attempt.key == key)
    }

    pub(crate) fn has(&self, key: usize, booking: Booking) -> bool {
        self.attempts_of(key).any(|attempt| attempt.booking == booking)
    }

    pub(crate) fn may_still_pay(&self, key: usize) -> bool {
        self.attempts_of(key).any(Attempt::is_running) || self.has(key, Booking::Pending)
    }

    pub(crate) fn charges_of_order(&self, order: usize) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(move |attempt| {
            attempt.booking == Booking::Charged && self.keys[attempt.key].order == order
        })
    }

    pub(crate) fn note_stored_success(&mut self, name: &str, now_us: u64) {
        let key = self.key_named(name);
        self.keys[key].success_stored_at_us.get_or_insert(now_us);
    }

    pub(crate) fn note_handled(&mut self, key: usize, server: usize, now_us: u64) {
        self.orders[self.keys[key].order].handled_at_us[server] = Some(now_us);
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.tabs.iter().all(|tab| tab.is_done)
            && self.untold_failures == 0
            && !self.attempts.iter().any(Attempt::is_running)
    }
}
