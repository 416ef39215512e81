//! What `latchkey explain` says about the errors that clients get from a gateway, and operators
//! from the admin API.

use latchkey_api::problem::Code;
use latchkey_core::http::problem::Kind;

/// The statuses of a gateway's error, and what it means. `latchkey_api::results` has its remedy.
pub(super) const fn gateway_error(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::KeyMissing => ("400", "The rule requires a key."),
        Kind::KeyInvalid => (
            "400",
            "The header is repeated, or the key is malformed, too long, or a placeholder such as \
             `undefined` or the nil UUID. Or the key belongs in the body, and [the body is \
             unreadable](keys.md#keys-in-bodies).",
        ),
        Kind::KeyReused => (
            "422",
            "The key belongs to [a different request](keys.md#what-makes-a-request-the-same). \
             Under `once_per`, it can also belong to another order.",
        ),
        Kind::RequestInProgress => (
            "409",
            "An earlier attempt is running, or Latchkey is [asking the service](asking.md) about \
             it. Under [`once_per`](orders.md), that can be another request for the same order.",
        ),
        Kind::OutcomeUnknown => (
            "409, 502, 504",
            "The request may have run. Under `once_per`, that can be another request for the same \
             order. The 502 or 504 is retryable under [`ask` and \
             `reexecute`](doubts.md#unknown-outcomes), and the 504 also while the gateway listens \
             for a late answer. The 409 means that a person must decide.",
        ),
        Kind::ReplayUnavailable => (
            "409",
            "The request ran, but Latchkey has no response to replay. It was too large, \
             `no-store`, or from observe mode, or the key was resolved without a response. Or it \
             [cannot get a JSON-RPC retry's `id`](protocols.md#a-retry-with-a-new-id).",
        ),
        Kind::OrderMissing => (
            "400",
            "The rule has [`once_per`](orders.md), and the request has no order, or a placeholder \
             such as `undefined`.",
        ),
        Kind::MayHavePaid => (
            "409",
            "An earlier request of this [session](sessions.md) may have paid. This request did not \
             run. Look at the orders before you pay again.",
        ),
        Kind::OrderCompleted => (
            "409",
            "Another request has completed the order. The member `order_status` has its status. \
             This request did not run, and a new key does not help.",
        ),
        Kind::ClientUnknown => {
            ("400", "Authentication [named no valid client](keys.md#if-the-name-is-missing).")
        }
        Kind::RetryLater => (
            "503",
            "The retry came before the time that the service asked for. Under `once_per`, it can \
             also mean that the order has had many tries.",
        ),
        Kind::AttemptsExhausted => (
            "409",
            "Too many attempts had an unknown outcome. A person must [decide the \
             key](stuck-keys.md).",
        ),
        Kind::OverBudget => (
            "503, 429",
            "A [retry budget](rule-details.md#retry-budgets) is spent: the rule's (503), or the \
             client's (429).",
        ),
        Kind::StateUnavailable => {
            ("503", "The Latchkey server or its store is down, or the gateway's token is wrong.")
        }
        Kind::UpstreamUnavailable => ("503", "This attempt did not reach the service."),
        Kind::GatewayOverloaded => (
            "503",
            "The gateway has reached its `limits`, and no place came free in time. The status says \
             which part is slow.",
        ),
        Kind::TooManyHeld => (
            "503",
            "The event is new, and its rule has [as many held events as it may \
             keep](event-details.md#forged-events).",
        ),
        Kind::PayloadTooLarge => ("413", "The body exceeds the rule's limit."),
        Kind::HeaderInvalid => ("400", "The method, host or path is not UTF-8."),
        Kind::NotGuardable => (
            "400",
            "gRPC calls and protocol upgrades, such as WebSockets, cannot be replayed. Under \
             [`match.when`](rule-details.md#guard-one-operation-on-a-shared-path), it also means \
             invalid JSON, or a batch with a guarded operation.",
        ),
        Kind::RuleChanged => (
            "503",
            "An earlier attempt ran under [another configuration](changes.md), which this gateway \
             does not know.",
        ),
        Kind::BodyUnavailable => (
            "500",
            concat!(
                "The filter cannot read the body. Set `allow_on_headers_stop_iteration: true` in \
                Envoy. Before Envoy 1.40, also change `vm_id`, or ",
                latchkey_envoy_files::drain_and_restart!(),
                "."
            ),
        ),
        Kind::Paused => (
            "503",
            "An operator has [paused the endpoint](applying.md#pause-an-endpoint), or its rule is \
             about to enforce. This attempt was not sent.",
        ),
        Kind::RuleUnknown => ("500", "The route names an unknown rule."),
        Kind::RuleMissing => ("403", "No rule matches, and `on_unmatched` is `reject`."),
    }
}

pub(super) const fn admin_remedy(code: Code) -> &'static str {
    match code {
        Code::BadRequest => "Correct the parameter that `detail` names.",
        Code::Unauthenticated => "Sign in again, or create a token with `latchkey token create`.",
        Code::Forbidden => {
            "Ask for a token with the role and the namespace that you need. `latchkey me` shows \
             yours."
        }
        Code::ReadOnly => "Use a server without `admin_read_only`.",
        Code::CrossOrigin => {
            "Open the dashboard at its own address. A proxy in front must keep the `Host` header."
        }
        Code::NotFound => "Check the path and `admin_base_path`. A key may have expired.",
        Code::MethodNotAllowed => "Use the method that the OpenAPI document names for this path.",
        Code::RequestTimeout => "Send the whole request faster, or a smaller one.",
        Code::NoSecret => {
            "Give the server the gateways' secret, in `LATCHKEY_SECRET` or `secret_file`."
        }
        Code::TooLarge => "Send less at a time.",
        Code::UnsupportedMediaType => "Send `Content-Type: application/json`.",
        Code::WrongHost => "Add the name that you call to `admin_hosts`.",
        Code::Unprocessable => "Correct the field that `detail` names.",
        Code::TooManyRequests => "Wait, and try again.",
        Code::Internal => "Look for the request's id in the server's log.",
        Code::Overloaded => "Try again in a moment, or on another server.",
        Code::StoreUnavailable => {
            "Check the store, and the network to it. The server's log says what fails."
        }
    }
}
