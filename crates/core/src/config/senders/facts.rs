//! The documented behaviour of each webhook sender. Each fact has its source next to it.
//!
//! "Quoted" marks a page that was only available as a quote or copy in other projects. Requests
//! that may be different events get different keys, because losing an event is worse than
//! processing it twice.

use super::Sender;

const MIB: u32 = 1024 * 1024;

/// The body size limit for webhook senders that document none. It is generous: some never resend a
/// rejected event.
const UNKNOWN_MAX_BYTES: u32 = 4 * MIB;

// Sources: standard-webhooks/standard-webhooks, spec/standard-webhooks.md, and svix/svix-docs.
pub(super) const STANDARD_WEBHOOKS: Sender = Sender {
    // The id is unique for an event, and the same in each retry ("Webhook metadata"). Svix sends
    // it with either prefix (receiving/verifying-payloads/how-manual.mdx).
    forms: &[&["webhook-id"], &["svix-id"]],
    first_id: Some("webhook-id"),
    without_id: None,
    // The Standard Webhooks specification defines no handshake to verify a new webhook URL.
    endpoint_check: None,
    // Standard Webhooks sets no body size limit, but recommends less than 20 kB ("Payload size").
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Standard Webhooks recommends a timeout of 15 to 30 s ("Request timeouts"). Svix waits 15 s
    // (retries.mdx).
    timeout_s: Some(15),
    // The Standard Webhooks example retry schedule ends after 76 hours ("Deliverability and
    // reliability").
    retries: true,
    // Svix keeps payloads for 90 days (retention.mdx), but keys expire after a week. So an event
    // that is resent manually after that runs again.
    days: 7,
};

// Sources: docs.stripe.com/webhooks (quoted second-hand), and stripe-python.
pub(super) const STRIPE: Sender = Sender {
    // Both of Stripe's event formats, snapshot and thin, have a unique `id` (`_event.py`,
    // `v2/core/_event.py`).
    forms: &[&["body:id"]],
    first_id: Some("body:id"),
    without_id: None,
    // No documentation found on endpoint verification, a body size limit or a timeout.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    timeout_s: None,
    // Stripe retries for 3 days in live mode. `stripe events resend` works for 30 days.
    retries: true,
    days: 30,
};

// Source: github/docs, content/webhooks.
pub(super) const GITHUB: Sender = Sender {
    // `x-github-delivery` identifies the event, and a redelivery keeps it
    // (best-practices-for-using-webhooks.md). `x-github-hook-id` keeps two webhooks with one URL
    // apart ("Delivery headers", quoted second-hand).
    forms: &[&["x-github-hook-id", "x-github-delivery"], &["x-github-delivery"]],
    first_id: Some("x-github-delivery"),
    without_id: None,
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // Payloads are capped at 25 MB (webhook-events-and-payloads.md). Form encoding adds to that.
    body_max_bytes: 32 * MIB,
    // GitHub waits 10 s for a response, and GitHub Enterprise Server 30 s
    // (best-practices-for-using-webhooks.md).
    timeout_s: Some(10),
    // GitHub only redelivers on request (redelivering-webhooks.md): for 3 days, or 7 on Enterprise
    // Server (data/variables/webhooks.yml).
    retries: false,
    days: 7,
};

// Source: cloudevents/spec, cloudevents/.
pub(super) const CLOUD_EVENTS: Sender = Sender {
    // `source` + `id` identifies a CloudEvent (spec.md). The binary, structured and batched modes
    // are defined in bindings/http-protocol-binding.md.
    forms: &[
        // Try the headers first: in CloudEvents' binary mode, the body is application data and can
        // have its own `id`.
        &["ce-source", "ce-id"],
        &["ce-id"],
        &["body:source", "body:id"],
        // A batch's key includes the whole body, because different batches can start with the same
        // event.
        &["body", "body:0.id"],
    ],
    first_id: Some("ce-id"),
    // CloudEvents allows an empty batch (formats/json-format.md). Its HTTP binding also allows
    // formats other than JSON, such as Avro.
    without_id: Some("empty batches, and structured events that are not JSON"),
    // The OPTIONS handshake is described in http-webhook.md, "Abuse Protection".
    endpoint_check: Some("Some senders check with OPTIONS. Your service must answer it."),
    // No upper limit. Consumers should accept at least 64 KiB (spec.md).
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Timeouts and retries differ between CloudEvents senders. No documentation says that all of
    // them retry.
    timeout_s: None,
    retries: false,
    days: 7,
};

// Sources: googleapis/googleapis, google/pubsub/v1/pubsub.proto, and cloud.google.com/pubsub.
pub(super) const PUBSUB: Sender = Sender {
    // Message ids are only unique within a topic (`PublishResponse`). A push names no topic, so the
    // key includes its subscription.
    forms: &[
        // Try the headers first, because an unwrapped Pub/Sub push has only application data in its
        // body ("Payload unwrapping"). The header names come from public code that receives such
        // pushes.
        &["x-goog-pubsub-subscription-name", "x-goog-pubsub-message-id"],
        &["x-goog-pubsub-message-id"],
        &["body:subscription", "body:message.messageId"],
        &["body:message.messageId"],
    ],
    first_id: Some("body:message.messageId"),
    // Unwrapped Pub/Sub messages have no id unless the subscription enables "write metadata". They
    // are rejected, and Pub/Sub keeps them until you enable that option.
    without_id: None,
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // A Pub/Sub message has up to 10 MB of data (its quotas page, quoted second-hand). Base64 adds
    // a third, and the message's attributes add more.
    body_max_bytes: 16 * MIB,
    // `ack_deadline_seconds` is also the timeout of a push. Its default is 10 s.
    timeout_s: Some(10),
    // Pub/Sub redelivers until the message is acknowledged. `message_retention_duration` is at most
    // 31 days (Google's docs, quoted second-hand).
    retries: true,
    days: 31,
};

// Source: awsdocs/amazon-sns-developer-guide, doc_source.
pub(super) const SNS: Sender = Sender {
    // A UUID for each message, which a retry keeps (sns-message-and-json-formats.md). Raw delivery
    // has no envelope (sns-large-payload-raw-message-delivery.md), so only the header is reliable.
    forms: &[&["x-amz-sns-message-id"]],
    first_id: Some("x-amz-sns-message-id"),
    without_id: None,
    // SNS's subscription confirmation has a message id, like any notification
    // (sns-message-and-json-formats.md).
    endpoint_check: Some("Your service must confirm the `SubscriptionConfirmation` message."),
    // An SNS message has up to 256 KB (sns-message-attributes.md). JSON escapes can make it six
    // times as long.
    body_max_bytes: 2 * MIB,
    // SNS waits 15 s for a response. It retries 3 times by default, but never after a 4xx
    // (SendMessageToHttp.prepare.md).
    timeout_s: Some(15),
    retries: true,
    // SNS stops retrying within an hour (sns-message-delivery-retries.md). Events are still kept
    // for 30 days, like those of most senders.
    days: 30,
};

// Source: shopify.dev/docs/apps/build.
pub(super) const SHOPIFY: Sender = Sender {
    // Shopify's delivery id detects duplicates (webhooks/verify-deliveries). Shopify Events omits
    // the header's `X-` prefix (events/verify-deliveries). The id is not known to be unique across
    // shops, so the key includes the shop. `X-Shopify-Event-Id` cannot be the key: all
    // subscriptions share it (webhooks/ignore-duplicates).
    forms: &[
        &["x-shopify-shop-domain", "x-shopify-webhook-id"],
        &["shopify-shop-domain", "shopify-webhook-id"],
        &["x-shopify-webhook-id"],
        &["shopify-webhook-id"],
    ],
    first_id: None,
    without_id: None,
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Shopify waits 5 s for a response (webhooks/verify-deliveries, quoted).
    timeout_s: Some(5),
    // 8 retries in 4 hours (shopify.dev/changelog/updates-to-webhook-retry-mechanism).
    retries: true,
    days: 7,
};

// Sources: developer.paypal.com/api, and paypal/PayPal-Python-SDK.
pub(super) const PAYPAL: Sender = Sender {
    forms: &[
        // PayPal's API finds and resends an event by its id, so the id identifies it
        // (paypalrestsdk/notifications.py).
        &["body:event_type", "body:id"],
        // PayPal's IPN sends a message for each status of a transaction (nvp-soap/ipn/IPNIntro). No
        // documentation found on a message id, so only an identical body counts as a duplicate.
        &["body", "body:txn_id"],
    ],
    first_id: None,
    without_id: Some("IPN messages without `txn_id`"),
    // No documentation found on endpoint verification, a body size limit or a timeout.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    timeout_s: None,
    // 25 retries in 3 days (rest/webhooks/rest), or 15 for IPN (nvp-soap/ipn/IPNOperations).
    retries: true,
    // No source found for how long you can resend an event.
    days: 30,
};

// Sources: docs.adyen.com/development-resources/webhooks, and Adyen/adyen-openapi.
pub(super) const ADYEN: Sender = Sender {
    forms: &[
        // Adyen's JSON webhook has one entry in `notificationItems` (its docs, quoted second-hand),
        // but Webhooks-v1.json allows more. With several entries, the key includes the whole body.
        &[
            "body",
            "body:notificationItems.1.NotificationRequestItem.eventCode",
            "body:notificationItems.0.NotificationRequestItem.pspReference",
        ],
        // Adyen's duplicate webhooks have the same `eventCode` and `pspReference`, and can differ
        // in `eventDate` (handle-webhook-events, quoted second-hand). A webhook with a different
        // `success` or amount is a new event, so it runs.
        &[
            "body:notificationItems.0.NotificationRequestItem.merchantAccountCode",
            "body:notificationItems.0.NotificationRequestItem.eventCode",
            "body:notificationItems.0.NotificationRequestItem.success",
            "body:notificationItems.0.NotificationRequestItem.amount.value",
            "body:notificationItems.0.NotificationRequestItem.pspReference",
        ],
        // A form-encoded webhook has the identifying fields at the top, and the amount in `value`
        // (Webhooks-v1.json).
        &[
            "body:merchantAccountCode",
            "body:eventCode",
            "body:success",
            "body:value",
            "body:pspReference",
        ],
        // Adyen numbers the webhooks of one transfer in sequence
        // (BalancePlatformTransferNotification-v4.json).
        &["body:type", "body:data.sequenceNumber", "body:data.id"],
        // In Adyen's remaining webhook types, `data.id` names a resource and not an event. Require
        // a timestamp, because two updates of a resource could otherwise have equal bodies.
        &["body", "body:timestamp", "body:data.id"],
    ],
    first_id: None,
    without_id: Some("SOAP, and other webhooks without `pspReference`, or `data.id` and a time"),
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // From hookdeck.com, "How to Solve Adyen Webhook Timeout Errors".
    timeout_s: Some(10),
    // Adyen retries for up to 30 days (the "troubleshoot" page of its webhook docs).
    retries: true,
    days: 31,
};

// Source: api.slack.com.
pub(super) const SLACK: Sender = Sender {
    // Slack's `event_id` is unique across workspaces (its docs, quoted second-hand). The key
    // includes the app's id, because several apps can share a URL (types/event).
    forms: &[&["body:api_app_id", "body:event_id"], &["body:event_id"]],
    first_id: None,
    // Slack's `app_rate_limited` has no event id (events/app_rate_limited). Slash commands and
    // interactions are form posts, not events.
    without_id: Some("`url_verification`, `app_rate_limited`, slash commands and interactions"),
    // Source for Slack's handshake: third-party docs, such as
    // docs.agno.com/api-reference/slack/slack-events.
    endpoint_check: Some("Your service must answer `url_verification` with its `challenge`."),
    // No documentation found on a body size limit.
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Slack waits 3 s for a response. It retries at once, after 1 minute and after 5 minutes
    // ("Events API", quoted second-hand).
    timeout_s: Some(3),
    retries: true,
    days: 7,
};

// Sources: developer.squareup.com/docs/webhooks, and square-python-sdk.
pub(super) const SQUARE: Sender = Sender {
    // `event_id` is unique, and `merchant_id` optional (types/payment_updated_event.py). No
    // documentation found on the id's scope, so the key includes the merchant.
    forms: &[&["body:merchant_id", "body:event_id"], &["body:event_id"]],
    first_id: None,
    without_id: None,
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Square waits 10 s for a response, and retries for 24 hours (its webhooks overview, quoted
    // second-hand).
    timeout_s: Some(10),
    retries: true,
    days: 7,
};

// Sources: docs.mollie.com/reference, mollie/api-documentation, and mollie-api-py.
pub(super) const MOLLIE: Sender = Sender {
    // A Mollie event has `resource`, `type` and a unique `id` (`EntityWebhookEvent`). `id` alone
    // cannot be the key: Mollie's classic webhooks send the payment's id for every change (its
    // webhooks page).
    forms: &[&["body:resource", "body:type", "body:id"]],
    first_id: None,
    without_id: Some("classic webhooks, which send the same `id` for every change"),
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // Mollie waits 15 s for a response, and makes up to 10 deliveries in 26 hours
    // (source/overview/webhooks.rst, about classic webhooks).
    timeout_s: Some(15),
    retries: true,
    days: 7,
};

// Source: twilio.com/docs.
pub(super) const TWILIO: Sender = Sender {
    forms: &[
        // Twilio Event Streams sends an array of CloudEvents. Its test events share one id (its
        // docs, quoted second-hand), so the key includes the whole body.
        &["body", "body:0.id"],
        // Publicly available webhook handlers detect Twilio's retries by this header. No
        // documentation found on where it is unique, so the key includes the body. A Twilio SID
        // cannot be the key: all requests about a call or message share it.
        &["body", "i-twilio-idempotency-token"],
    ],
    first_id: None,
    without_id: Some("webhooks without `I-Twilio-Idempotency-Token`"),
    // No documentation found on endpoint verification, a body size limit or a timeout.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    timeout_s: None,
    // Twilio retries a webhook only after a failed connection, unless its URL ends in `#rp=5xx`
    // (usage/webhooks/webhooks-connection-overrides, as third parties describe that page).
    retries: false,
    // Keeping keys for 7 days covers the 4 hours for which Twilio Event Streams retries
    // (events/event-delivery-and-duplication).
    days: 7,
};

// Source: awsdocs/amazon-eventbridge-user-guide, doc_source.
pub(super) const EVENTBRIDGE: Sender = Sender {
    // `id` is a UUID for each event (eb-events.md). But an EventBridge input transformer can write
    // any `id` (eb-api-destinations.md), so the key also needs the standard envelope fields, and
    // includes the whole body.
    forms: &[&["body", "body:detail-type", "body:account", "body:time", "body:id"]],
    first_id: None,
    without_id: Some("events that an input transformer or a pipe sends without their envelope"),
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // An event is under 256 KB (eb-putevent-size.md). EventBridge's envelope and input transformer
    // add to that.
    body_max_bytes: 2 * MIB,
    // EventBridge waits 5 s for a response, and retries 185 times in 24 hours
    // (eb-api-destinations.md).
    timeout_s: Some(5),
    retries: true,
    days: 7,
};
