//! What each sender of events documents. Each fact has its source next to it.
//!
//! "Quoted" marks a page that was only available as a quote or copy in other projects. Requests
//! that may be different events get different names, because a loss is worse than a second run.

use super::Sender;

const MIB: u32 = 1024 * 1024;

/// The body size limit for webhook senders that document none. It is generous: some never resend a rejected event.
const UNKNOWN_MAX_BYTES: u32 = 4 * MIB;

// Sources: standard-webhooks/standard-webhooks, spec/standard-webhooks.md, and svix/svix-docs.
pub(super) const STANDARD_WEBHOOKS: Sender = Sender {
    // The id is unique for an event, and the same in each retry ("Webhook metadata"). Svix sends
    // it with either prefix (receiving/verifying-payloads/how-manual.mdx).
    forms: &[&["webhook-id"], &["svix-id"]],
    first_id: Some("webhook-id"),
    without_id: None,
    // The specification defines no endpoint check.
    endpoint_check: None,
    // No limit, but it recommends less than 20 kB ("Payload size").
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // The specification recommends 15 to 30 s ("Request timeouts"). Svix waits 15 s (retries.mdx).
    timeout_s: Some(15),
    // The example schedule ends after 76 hours ("Deliverability and reliability").
    retries: true,
    // Svix keeps payloads for 90 days (retention.mdx). A manual resend after a week runs again.
    days: 7,
};

// Sources: docs.stripe.com/webhooks (quoted), and stripe-python.
pub(super) const STRIPE: Sender = Sender {
    // Snapshot and thin events have a unique `id` (`_event.py`, `v2/core/_event.py`).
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
    // The GUID names the event, and a redelivery keeps it (best-practices-for-using-webhooks.md).
    // So the webhook's own id ("Delivery headers", quoted) keeps two webhooks with one URL apart.
    forms: &[&["x-github-hook-id", "x-github-delivery"], &["x-github-delivery"]],
    first_id: Some("x-github-delivery"),
    without_id: None,
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // Payloads are capped at 25 MB (webhook-events-and-payloads.md). Form encoding adds to that.
    body_max_bytes: 32 * MIB,
    // Enterprise Server waits 30 s (best-practices-for-using-webhooks.md).
    timeout_s: Some(10),
    // GitHub only redelivers on request (redelivering-webhooks.md): for 3 days, or 7 on Enterprise Server
    // (data/variables/webhooks.yml).
    retries: false,
    days: 7,
};

// Source: cloudevents/spec, cloudevents/.
pub(super) const CLOUD_EVENTS: Sender = Sender {
    // `source` + `id` is unique (spec.md). The three modes are in bindings/http-protocol-binding.md.
    forms: &[
        // Try the headers first: in binary mode, the body is your data and can have its own `id`.
        &["ce-source", "ce-id"],
        &["ce-id"],
        &["body:source", "body:id"],
        // A batch's key includes the whole body, because different batches can start with the same event.
        &["body", "body:0.id"],
    ],
    first_id: Some("ce-id"),
    // formats/json-format.md allows an empty batch. The binding allows other formats, such as Avro.
    without_id: Some("empty batches, and structured events that are not JSON"),
    // The OPTIONS handshake is described in http-webhook.md, "Abuse Protection".
    endpoint_check: Some("Some senders check with OPTIONS. Your service must answer it."),
    // No upper limit. Consumers should accept at least 64 KiB (spec.md).
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // The timeout and the retries depend on the sender. No source says that all of them retry.
    timeout_s: None,
    retries: false,
    days: 7,
};

// Sources: googleapis/googleapis, google/pubsub/v1/pubsub.proto, and cloud.google.com/pubsub.
pub(super) const PUBSUB: Sender = Sender {
    // Message ids are only unique within a topic (`PublishResponse`). A push names no topic, so the
    // key includes its subscription.
    forms: &[
        // Try the headers first, because an unwrapped body is your data ("Payload unwrapping"). The headers' names are
        // from public code that receives such pushes.
        &["x-goog-pubsub-subscription-name", "x-goog-pubsub-message-id"],
        &["x-goog-pubsub-message-id"],
        &["body:subscription", "body:message.messageId"],
        &["body:message.messageId"],
    ],
    first_id: Some("body:message.messageId"),
    // Unwrapped messages have no id without "write metadata". Pub/Sub keeps them until you set it.
    without_id: None,
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // 10 MB of data (quotas, quoted), a third more in base64, and attributes.
    body_max_bytes: 16 * MIB,
    // `ack_deadline_seconds` is also the timeout of a push. Its default is 10 s.
    timeout_s: Some(10),
    // Pub/Sub redelivers until the message is acknowledged. `message_retention_duration` is at most 31 days (quoted).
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
    // The confirmation has a message id too (sns-message-and-json-formats.md).
    endpoint_check: Some("Your service must confirm the `SubscriptionConfirmation` message."),
    // 256 KB (sns-message-attributes.md). JSON escapes can make that six times as long.
    body_max_bytes: 2 * MIB,
    // 15 s, and 3 retries by default, but none after a 4xx (SendMessageToHttp.prepare.md).
    timeout_s: Some(15),
    retries: true,
    // Retries end within an hour (sns-message-delivery-retries.md). 0.2.0 kept events this long.
    days: 30,
};

// Source: shopify.dev/docs/apps/build.
pub(super) const SHOPIFY: Sender = Sender {
    // The delivery id detects duplicates (webhooks/verify-deliveries). Events have it without `X-`
    // (events/verify-deliveries). No documentation found on its scope, so the key includes the shop.
    // `X-Shopify-Event-Id` cannot be the key: each subscription gets the event (webhooks/ignore-duplicates).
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
        // The API finds and resends an event by its id (paypalrestsdk/notifications.py).
        &["body:event_type", "body:id"],
        // IPN reports each status of a transaction (nvp-soap/ipn/IPNIntro). No source found for an
        // id of the message, so only the same bytes are a duplicate.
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
        // A JSON webhook has one item (quoted), but Webhooks-v1.json allows more. The key then includes the whole body.
        &[
            "body",
            "body:notificationItems.1.NotificationRequestItem.eventCode",
            "body:notificationItems.0.NotificationRequestItem.pspReference",
        ],
        // Duplicates have the same `eventCode` and `pspReference`, and can differ in `eventDate`
        // (handle-webhook-events, quoted). Another result or amount is a new event, so it runs.
        &[
            "body:notificationItems.0.NotificationRequestItem.merchantAccountCode",
            "body:notificationItems.0.NotificationRequestItem.eventCode",
            "body:notificationItems.0.NotificationRequestItem.success",
            "body:notificationItems.0.NotificationRequestItem.amount.value",
            "body:notificationItems.0.NotificationRequestItem.pspReference",
        ],
        // A form-encoded webhook has the identifying fields at the top, and the amount in `value` (Webhooks-v1.json).
        &[
            "body:merchantAccountCode",
            "body:eventCode",
            "body:success",
            "body:value",
            "body:pspReference",
        ],
        // Each webhook of a transfer has the next number (BalancePlatformTransferNotification-v4.json).
        &["body:type", "body:data.sequenceNumber", "body:data.id"],
        // In other webhooks, `data.id` names a resource and not an event. Require a timestamp, because two updates can
        // have equal bodies without one.
        &["body", "body:timestamp", "body:data.id"],
    ],
    first_id: None,
    without_id: Some("SOAP, and other webhooks without `pspReference`, or `data.id` and a time"),
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // From hookdeck.com, "How to Solve Adyen Webhook Timeout Errors".
    timeout_s: Some(10),
    // Adyen retries for up to 30 days (troubleshoot).
    retries: true,
    days: 31,
};

// Source: api.slack.com.
pub(super) const SLACK: Sender = Sender {
    // `event_id` is unique across workspaces (quoted). Several apps can share a URL (types/event).
    forms: &[&["body:api_app_id", "body:event_id"], &["body:event_id"]],
    first_id: None,
    // events/app_rate_limited has no id. Commands and interactions are forms, and not events.
    without_id: Some("`url_verification`, `app_rate_limited`, slash commands and interactions"),
    // This handshake is described by public receivers, such as docs.agno.com/api-reference/slack/slack-events.
    endpoint_check: Some("Your service must answer `url_verification` with its `challenge`."),
    // No documentation found on a body size limit.
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // 3 s, and retries at once, after 1 minute and after 5 minutes ("Events API", quoted).
    timeout_s: Some(3),
    retries: true,
    days: 7,
};

// Sources: developer.squareup.com/docs/webhooks, and square-python-sdk.
pub(super) const SQUARE: Sender = Sender {
    // `event_id` is unique, and `merchant_id` optional (types/payment_updated_event.py). No documentation found on the
    // id's scope, so the key includes the merchant.
    forms: &[&["body:merchant_id", "body:event_id"], &["body:event_id"]],
    first_id: None,
    without_id: None,
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // 10 s, and retries for 24 hours (overview, quoted).
    timeout_s: Some(10),
    retries: true,
    days: 7,
};

// Sources: docs.mollie.com/reference, mollie/api-documentation, and mollie-api-py.
pub(super) const MOLLIE: Sender = Sender {
    // An event has `resource`, `type` and a unique `id` (`EntityWebhookEvent`). `id` alone must
    // not count: a classic webhook sends the payment's id for every change (webhooks).
    forms: &[&["body:resource", "body:type", "body:id"]],
    first_id: None,
    without_id: Some("classic webhooks, which send the same `id` for every change"),
    // No documentation found on endpoint verification or a body size limit.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    // 15 s, and 10 calls in 26 hours (source/overview/webhooks.rst, about classic webhooks).
    timeout_s: Some(15),
    retries: true,
    days: 7,
};

// Source: twilio.com/docs.
pub(super) const TWILIO: Sender = Sender {
    forms: &[
        // Event Streams sends an array of CloudEvents. Its test events share one id (quoted).
        &["body", "body:0.id"],
        // Public receivers detect retries by this token. No documentation found on its scope, so the key includes the
        // body. A Twilio SID cannot be the key: all requests about a call or message share it.
        &["body", "i-twilio-idempotency-token"],
    ],
    first_id: None,
    without_id: Some("webhooks without `I-Twilio-Idempotency-Token`"),
    // No documentation found on endpoint verification, a body size limit or a timeout.
    endpoint_check: None,
    body_max_bytes: UNKNOWN_MAX_BYTES,
    timeout_s: None,
    // A webhook retries only failed connections, unless its URL ends in `#rp=5xx`
    // (usage/webhooks/webhooks-connection-overrides, as public receivers describe it).
    retries: false,
    // Event Streams retries for 4 hours (events/event-delivery-and-duplication).
    days: 7,
};

// Source: awsdocs/amazon-eventbridge-user-guide, doc_source.
pub(super) const EVENTBRIDGE: Sender = Sender {
    // `id` is a UUID for each event (eb-events.md). An input transformer can write any `id`
    // (eb-api-destinations.md), so the envelope must be there, and the bytes must be the same.
    forms: &[&["body", "body:detail-type", "body:account", "body:time", "body:id"]],
    first_id: None,
    without_id: Some("events that an input transformer or a pipe sends without their envelope"),
    // No documentation found on endpoint verification.
    endpoint_check: None,
    // An entry has less than 256 KB (eb-putevent-size.md). The envelope and a transformer add to it.
    body_max_bytes: 2 * MIB,
    // 5 s, and 185 retries in 24 hours (eb-api-destinations.md).
    timeout_s: Some(5),
    retries: true,
    days: 7,
};
