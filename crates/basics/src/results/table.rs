//! The table of all results, with each error that a gateway can return.
//!
//! To add an error, add its row here, and provoke it in `tests/simulation/monitoring/codes.rs`. Then
//! `LATCHKEY_UPDATE=1 cargo xtask test the_manual_has_the_errors` adds it to `docs/problems.md`.
//!
//! | column | is |
//! |---|---|
//! | the number after `=` | The index under which stores keep the counter. Never change it. Take the next one that is free here and in `crates/statistics/src/lib.rs`. |
//! | `code`, `title` | What the client reads in the error's body. |
//! | `access_log` | The error's name in Envoy's access log. |
//! | `retryable` | Whether the same request with the same key can usually succeed later. |
//! | `statuses`, `meaning` | What the manual and `latchkey explain` say, as Markdown with links into `docs/`. The filter chooses the status itself. |
//! | `label`, `remedy` | What operators read in the dashboard and on the command line. |
//!
//! Each column becomes a method of its own. So the linker leaves out the texts that a program never
//! asks for, and the filter carries no explanation.

use super::define::results;

// "The draft" is the IETF's draft for `Idempotency-Key`.
results! {
    without_code {
        /// The request ran, and its client got the service's response.
        Executed = 56 { name: "executed", label: "", remedy: "", }
        /// The client got the response to an earlier request.
        Replayed = 57 { name: "replayed", label: "", remedy: "", }
        /// The client hung up before it had a response.
        Abandoned = 58 { name: "abandoned", label: "", remedy: "", }
        /// The request had no key, needed none, and passed unguarded.
        Unkeyed = 59 { name: "unkeyed", label: "", remedy: "", }
        /// The request had a key, and passed unguarded because its rule allows that.
        Bypassed = 60 { name: "bypassed", label: "", remedy: "", }
        /// The request had a key, and passed unguarded because no rule matches it.
        Unmatched = 61 { name: "unmatched", label: "", remedy: "", }
        /// Envoy answered with an error of its own, such as for a full buffer.
        EnvoyError = 62 {
            name: "envoy-error",
            label: "Envoy's error",
            remedy: "Envoy's own limits or timeouts are below the rule's. Run `latchkey check`.",
        }
        /// An error code that only a later version of Latchkey knows.
        OtherError = 63 {
            name: "other-error",
            label: "Other error",
            remedy: "The gateways run a newer filter. Upgrade the servers to see this error's \
                code.",
        }
    }

    errors {
        /// The rule requires a key (draft §2.7).
        KeyMissing = 64 {
            code: "idempotency-key-missing",
            access_log: "key_missing",
            title: "Idempotency-Key is missing",
            retryable: false,
            statuses: "400",
            meaning: "The rule requires a key.",
            label: "Key missing",
            remedy: "The client sends no key. Ask it to send one.",
        }
        /// The key's header or field does not hold exactly one valid key (RFC 9651 §4.2, IETF draft §5).
        KeyInvalid = 65 {
            code: "idempotency-key-invalid",
            access_log: "key_invalid",
            title: "Idempotency-Key is invalid",
            retryable: false,
            statuses: "400",
            meaning: "The header is repeated, or the key is malformed, too long, or a placeholder \
                such as `undefined` or the nil UUID. Or the key belongs in the body, and [the body \
                is unreadable](keys.md#keys-in-bodies).",
            label: "Key invalid",
            remedy: "The key is malformed, or a placeholder such as `undefined`. Send the client \
                its report.",
        }
        /// The key belongs to another request (draft §2.7).
        KeyReused = 66 {
            code: "idempotency-key-reused",
            access_log: "key_reused",
            title: "Idempotency-Key is already used",
            retryable: false,
            statuses: "422",
            meaning: "The key belongs to [a different \
                request](keys.md#what-makes-a-request-the-same). Under `once_per`, it can also \
                belong to another order.",
            label: "Key reused",
            remedy: "The client uses one key for several operations, or builds each retry again. \
                Send it its report. If the rule compares credentials, a renewed token gets this \
                error too.",
        }
        /// The first request with this key has not ended (draft §2.7).
        RequestInProgress = 67 {
            code: "idempotency-request-in-progress",
            access_log: "request_in_progress",
            title: "A request with this Idempotency-Key is still running",
            retryable: true,
            statuses: "409",
            meaning: "An earlier attempt is running, or Latchkey is [asking the \
                service](asking.md) about it. Under [`once_per`](shops.md#one-payment-per-order), that can be another \
                request for the same order.",
            label: "Still running",
            remedy: "A duplicate came while its request ran. If clients time out early, let \
                duplicates wait.",
        }
        /// It is unknown whether the request ran.
        OutcomeUnknown = 68 {
            code: "idempotency-outcome-unknown",
            access_log: "outcome_unknown",
            title: "The result of the request is unknown",
            retryable: false,
            statuses: "409, 502, 504",
            meaning: "The request may have run. Under `once_per`, that can be another request for \
                the same order. The 502 or 504 is retryable under [`ask` and \
                `reexecute`](stuck-keys.md#unknown-outcomes), and the 504 also while the gateway \
                listens for a late response. The 409 means that a person must decide.",
            label: "Unknown result",
            remedy: "The service's response was lost. Repair the service, and decide the stuck \
                keys.",
        }
        /// The operation is done, but its response was not kept.
        ReplayUnavailable = 69 {
            code: "idempotency-replay-unavailable",
            access_log: "replay_unavailable",
            title: "The response was not stored",
            retryable: false,
            statuses: "409",
            meaning: "The request ran, but Latchkey has no response to replay. It was too large, \
                `no-store`, or from observe mode, or the key was resolved without a response. Or \
                it [cannot get a JSON-RPC retry's `id`](protocols.md#a-retry-with-a-new-id).",
            label: "Response not stored",
            remedy: "The request ran, but its response was not stored. Check the rule's limit for \
                stored responses.",
        }
        /// The rule has `once_per`, and the request does not say which order it pays.
        OrderMissing = 70 {
            code: "idempotency-order-missing",
            access_log: "order_missing",
            title: "The order is missing",
            retryable: false,
            statuses: "400",
            meaning: "The rule has [`once_per`](shops.md#one-payment-per-order), and the request has no order, or a \
                placeholder such as `undefined`.",
            label: "Order missing",
            remedy: "The request lacks the part that `once_per` names. Correct the client or the \
                rule.",
        }
        /// Another request has completed the order.
        OrderCompleted = 71 {
            code: "idempotency-order-completed",
            access_log: "order_completed",
            title: "Another request has completed this order",
            retryable: false,
            statuses: "409",
            meaning: "Another request has completed the order. The member `order_status` has its \
                status. This request did not run, and a new key does not help.",
            label: "Order completed",
            remedy: "A second payment of an order was stopped. If these are different orders, \
                correct `once_per`.",
        }
        /// An earlier request of the session may have paid.
        MayHavePaid = 87 {
            code: "idempotency-may-have-paid",
            access_log: "may_have_paid",
            title: "An earlier payment may have gone through",
            retryable: false,
            statuses: "409",
            meaning: "An earlier request of this [session](shops.md#carts-in-sessions) may have paid. This \
                request did not run. Look at the orders before you pay again.",
            label: "May have paid",
            remedy: "A session's second payment was stopped. If these are honest requests, check \
                the rule's `cooldown_s` and `declined`.",
        }
        /// The gateway cannot identify the client, and keys are stored per client.
        ClientUnknown = 72 {
            code: "idempotency-client-unknown",
            access_log: "client_unknown",
            title: "Unknown client",
            retryable: false,
            statuses: "400",
            meaning: "Authentication [named no valid client](identify.md#if-the-name-is-missing).",
            label: "Client unknown",
            remedy: "Authentication has not named the client. Check the rule's `client` with \
                `latchkey check`.",
        }
        /// The key may be tried again, but not yet.
        RetryLater = 73 {
            code: "idempotency-retry-later",
            access_log: "retry_later",
            title: "Retry the request later",
            retryable: true,
            statuses: "503",
            meaning: "The retry came before the time that the service asked for. Under `once_per`, \
                it can also mean that the order has had many tries.",
            label: "Too early",
            remedy: "Clients retry before the time in `Retry-After`. Repair the service, or send \
                them their reports.",
        }
        /// The key is out of attempts.
        AttemptsExhausted = 74 {
            code: "idempotency-attempts-exhausted",
            access_log: "attempts_exhausted",
            title: "Out of attempts",
            retryable: false,
            statuses: "409",
            meaning: "Too many attempts had an unknown outcome. A person must [decide the \
                key](stuck-keys.md).",
            label: "Out of attempts",
            remedy: "Too many attempts had an unknown outcome. Decide the stuck keys.",
        }
        /// The retry budget is spent.
        OverBudget = 75 {
            code: "idempotency-over-budget",
            access_log: "over_budget",
            title: "Too many retries",
            retryable: true,
            statuses: "503, 429",
            meaning: "A [retry budget](rules.md#retry-budgets) is spent: the rule's (503), \
                or the client's (429).",
            label: "Over budget",
            remedy: "A retry budget is spent. If the service can take more retries, raise the \
                budget for a while.",
        }
        /// The server is unavailable, and the request must not pass unguarded.
        StateUnavailable = 76 {
            code: "idempotency-state-unavailable",
            access_log: "state_unavailable",
            title: "Idempotency checks are unavailable",
            retryable: true,
            statuses: "503",
            meaning: "The Latchkey server or its store is down, or the gateway's token is wrong.",
            label: "Latchkey unavailable",
            remedy: "The gateway cannot use a server or its store. Envoy's log and the server's \
                log say why.",
        }
        /// Nothing reached the upstream.
        UpstreamUnavailable = 77 {
            code: "idempotency-upstream-unavailable",
            access_log: "upstream_unavailable",
            title: "The service cannot be reached",
            retryable: true,
            statuses: "503",
            meaning: "This attempt did not reach the service.",
            label: "Service unavailable",
            remedy: "Envoy cannot reach the service. Repair the service, or its cluster in \
                Envoy.",
        }
        /// The gateway has reached one of its limits.
        GatewayOverloaded = 78 {
            code: "idempotency-gateway-overloaded",
            access_log: "gateway_overloaded",
            title: "The gateway is overloaded",
            retryable: true,
            statuses: "503",
            meaning: "The gateway has reached its `limits`, and no place came free in time. The \
                status says which part is slow.",
            label: "Gateway overloaded",
            remedy: "The gateway has had no place for these requests. The status says which part \
                is slow.",
        }
        /// The rule has reached its limit of webhook events that wait for an operator's decision.
        TooManyHeld = 79 {
            code: "idempotency-too-many-held",
            access_log: "too_many_held",
            title: "Too many events wait for a decision",
            retryable: true,
            statuses: "503",
            meaning: "The event is new, and its rule has [as many stuck events as it may \
                keep](events.md#forged-events).",
            label: "Too many held",
            remedy: "The rule keeps no more stuck events. Decide them.",
        }
        /// The body is larger than the rule allows.
        PayloadTooLarge = 80 {
            code: "idempotency-payload-too-large",
            access_log: "payload_too_large",
            title: "The body is too large",
            retryable: false,
            statuses: "413",
            meaning: "The body exceeds the rule's limit.",
            label: "Body too large",
            remedy: "The body is over the rule's limit. If such requests are valid, raise \
                `request_body_max_bytes`.",
        }
        /// The method, the host, the path or a header's name is not text.
        HeaderInvalid = 81 {
            code: "idempotency-header-invalid",
            access_log: "header_invalid",
            title: "Invalid header",
            retryable: false,
            statuses: "400",
            meaning: "The method, host or path is not UTF-8.",
            label: "Header invalid",
            remedy: "The method, host or path is not UTF-8. Send the client its report.",
        }
        /// Responses to gRPC and upgrades cannot be replayed.
        NotGuardable = 82 {
            code: "idempotency-not-guardable",
            access_log: "not_guardable",
            title: "Idempotency-Key is not supported for this request",
            retryable: false,
            statuses: "400",
            meaning: "gRPC calls and protocol upgrades, such as WebSockets, cannot be replayed. \
                Under [`match.when`](rules.md#guard-one-operation-on-a-shared-path), it \
                also means invalid JSON, or a batch with a guarded operation.",
            label: "Not guardable",
            remedy: "The request is gRPC, an upgrade, a batch or invalid JSON. Correct the client, \
                or exempt the route.",
        }
        /// The route names a rule that the filter does not have.
        RuleUnknown = 83 {
            code: "idempotency-rule-unknown",
            access_log: "rule_unknown",
            title: "The gateway is misconfigured",
            retryable: false,
            statuses: "500",
            meaning: "The route names an unknown rule.",
            label: "Rule unknown",
            remedy: "A route names a rule that the filter lacks. Correct `latchkey.rule` in the \
                route's metadata.",
        }
        /// No rule matches the request, and the configuration rejects such requests.
        RuleMissing = 84 {
            code: "idempotency-rule-missing",
            access_log: "rule_missing",
            title: "The gateway does not know this operation",
            retryable: false,
            statuses: "403",
            meaning: "No rule matches, and `on_unmatched` is `reject`.",
            label: "Rule missing",
            remedy: "No rule matches, and `on_unmatched` is `reject`. Add a rule for these \
                requests.",
        }
        /// The key was stored under a configuration that this gateway does not know.
        RuleChanged = 85 {
            code: "idempotency-rule-changed",
            access_log: "rule_changed",
            title: "The gateway's configuration has changed",
            retryable: true,
            statuses: "503",
            meaning: "An earlier attempt ran under [another configuration](changes.md), which this \
                gateway does not know.",
            label: "Rule changed",
            remedy: "The key was stored with another secret or fingerprint. Restore the secret, or \
                finish the rotation.",
        }
        /// Envoy does not hand request bodies to the filter.
        BodyUnavailable = 86 {
            code: "idempotency-body-unavailable",
            access_log: "body_unavailable",
            title: "The gateway cannot read request bodies",
            retryable: false,
            statuses: "500",
            meaning: "The filter cannot read the body. Set `allow_on_headers_stop_iteration: true` \
                in Envoy. Before Envoy 1.40, also change `vm_id`, or drain and restart Envoy \
                (docs/upgrading.md#the-drain).",
            label: "Body unavailable",
            remedy: "Envoy hands no bodies to the filter. Set `allow_on_headers_stop_iteration: \
                true`.",
        }
        /// An operator has paused the endpoint, or its rule is about to enforce.
        Paused = 109 {
            code: "idempotency-paused",
            access_log: "paused",
            title: "This operation is paused",
            retryable: true,
            statuses: "503",
            meaning: "An operator has [paused the endpoint](changes.md#pause-an-endpoint), or its \
                rule is about to enforce. This attempt was not sent.",
            label: "Paused",
            remedy: "The status says what is paused, and how to end the pause.",
        }
    }
}
