//! The senders of webhooks that Latchkey knows, such as Stripe.
//!
//! A [`Source`] is only the name that a user writes in a rule, as in `source: stripe-events`.
//! [`Source::sender`] looks up its [`Sender`]: the facts from that provider's documentation, which
//! give the rule its defaults. `senders/facts.rs` has the values.

mod facts;

use serde::{Deserialize, Serialize};

/// Who sends events, and so how to tell that two deliveries are one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// Standard Webhooks, and Svix.
    StandardWebhooks,
    /// Stripe.
    StripeEvents,
    /// GitHub.
    GithubEvents,
    /// `CloudEvents`: binary, structured or batched.
    CloudEvents,
    /// Google Pub/Sub push: wrapped, or unwrapped with metadata.
    PubsubPush,
    /// Amazon SNS, also with raw delivery.
    Sns,
    /// Shopify.
    Shopify,
    /// `PayPal`: webhooks and IPN.
    Paypal,
    /// Adyen.
    Adyen,
    /// Slack's Events API.
    Slack,
    /// Square.
    Square,
    /// Mollie's next-gen webhooks.
    Mollie,
    /// Twilio: webhooks and Event Streams.
    Twilio,
    /// Amazon `EventBridge` API destinations.
    Eventbridge,
}

/// How a sender delivers events.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// The request parts that identify an event, with one list for each payload format. The first list becomes
    /// `key.parts`, and the others `key.fallback`.
    pub forms: &'static [&'static [&'static str]],
    /// The header or body field with the event id, if old keys of this sender consist of that id alone.
    pub first_id: Option<&'static str>,
    /// Describes the POST requests that the webhook sender documents without an event id. They pass unguarded.
    pub without_id: Option<&'static str>,
    /// How the sender verifies a new endpoint, and what you have to do for that.
    pub endpoint_check: Option<&'static str>,
    /// The largest webhook body that is accepted from this sender, in bytes.
    pub body_max_bytes: u32,
    /// The sender's default response timeout, in s. `None` if it is not documented.
    pub timeout_s: Option<u32>,
    /// Whether the sender retries a 503 by default. Otherwise every rejection is permanent.
    pub retries: bool,
    /// How long events are kept, in days: at least as long as the sender retries.
    pub days: u32,
}

impl Source {
    /// All values that `source` can have.
    pub const ALL: [Self; 14] = [
        Self::StandardWebhooks,
        Self::StripeEvents,
        Self::GithubEvents,
        Self::CloudEvents,
        Self::PubsubPush,
        Self::Sns,
        Self::Shopify,
        Self::Paypal,
        Self::Adyen,
        Self::Slack,
        Self::Square,
        Self::Mollie,
        Self::Twilio,
        Self::Eventbridge,
    ];

    /// The text that users write in `source`. It is also the default name of the rule and client.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::StandardWebhooks => "standard-webhooks",
            Self::StripeEvents => "stripe-events",
            Self::GithubEvents => "github-events",
            Self::CloudEvents => "cloud-events",
            Self::PubsubPush => "pubsub-push",
            Self::Sns => "sns",
            Self::Shopify => "shopify",
            Self::Paypal => "paypal",
            Self::Adyen => "adyen",
            Self::Slack => "slack",
            Self::Square => "square",
            Self::Mollie => "mollie",
            Self::Twilio => "twilio",
            Self::Eventbridge => "eventbridge",
        }
    }

    /// The documented behaviour of the sender that this value names.
    #[must_use]
    pub const fn sender(self) -> Sender {
        match self {
            Self::StandardWebhooks => facts::STANDARD_WEBHOOKS,
            Self::StripeEvents => facts::STRIPE,
            Self::GithubEvents => facts::GITHUB,
            Self::CloudEvents => facts::CLOUD_EVENTS,
            Self::PubsubPush => facts::PUBSUB,
            Self::Sns => facts::SNS,
            Self::Shopify => facts::SHOPIFY,
            Self::Paypal => facts::PAYPAL,
            Self::Adyen => facts::ADYEN,
            Self::Slack => facts::SLACK,
            Self::Square => facts::SQUARE,
            Self::Mollie => facts::MOLLIE,
            Self::Twilio => facts::TWILIO,
            Self::Eventbridge => facts::EVENTBRIDGE,
        }
    }
}
