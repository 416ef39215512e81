//! Sums over all gateways.

pub use latchkey_api::gateways::{Fleet, fleet};

#[cfg(test)]
pub(crate) mod tests {
    use latchkey_api::time::StoreTime;

    use super::*;
    use latchkey_api::gateways::{GatewayList, GatewayWorker};
    use latchkey_api::keys::{Headline, KeyState, KeySummary};

    pub(crate) fn key(identity: &str, state: KeyState) -> KeySummary {
        KeySummary {
            identity: identity.to_owned(),
            namespace: "test".to_owned(),
            rule: "payments".to_owned(),
            client: "anna".to_owned(),
            key: "order-17".to_owned(),
            is_order: false,
            is_earlier_try: false,
            label: String::new(),
            upstream_key: "3a0c8916".to_owned(),
            sent_keys: Vec::new(),
            frees_itself_at_us: None,
            request: "POST /payments".to_owned(),
            host: "shop.example".to_owned(),
            request_id: "4f961c32".to_owned(),
            headline: Headline::Unknown.into(),
            state: state.into(),
            cause: None,
            suspected_duplicate: false,
            stuck: state == KeyState::Held,
            asking: false,
            closed: false,
            released: false,
            observed: false,
            compares_credential: false,
            ask_address_missing: false,
            has_ask_address: false,
            proposed_by: None,
            proposed_change: None,
            proposal_id: None,
            attempt: 1,
            attempt_at_us: StoreTime(1_000),
            earlier_unknown: false,
            sent: 1,
            attempts_max: 3,
            gateway: "edge".to_owned(),
            last_status: None,
            created_at_us: StoreTime(1_000),
            changed_at_us: StoreTime(2_000),
            expires_at_us: StoreTime(0),
            resolved_retention_us: 0,
            lease_left_us: None,
            listening_until_us: None,
            may_run_until_us: None,
            fence: 4,
            revision: 2,
        }
    }

    #[test]
    fn workers_that_disagree_are_seen_and_the_silent_ones_left_out() {
        let worker = |node: &str, hash: &str, live| GatewayWorker {
            node: node.to_owned(),
            worker: "0".to_owned(),
            filter_version: "1.2.3".to_owned(),
            configuration_hash: hash.to_owned(),
            executions_in_flight: 2,
            silent_s: 0,
            live,
            ..GatewayWorker::default()
        };
        let workers = vec![worker("a", "x", true), worker("b", "y", true), worker("c", "z", false)];
        let sums = fleet(&GatewayList { workers, rules: Vec::new(), silent_workers: Vec::new() });
        assert_eq!((sums.gateways, sums.workers, sums.silent), (2, 2, 1));
        assert_eq!((sums.executions, sums.configurations, sums.versions), (4, 2, 1));
    }
}
