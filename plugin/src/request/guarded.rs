//! A guarded request whose body has arrived, and how it is sent upstream.
//!
//! A request is *guarded* if it may go upstream only after the server has granted the claim of its
//! idempotency key.

use latchkey_core::config::{Execute, ExecuteTo, KeyRule, Rule, UnkeyedRetries, UpstreamKey};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::problem::Problem;
use latchkey_core::key::identity::Identity;
use latchkey_core::operation::Claim;
use latchkey_core::request::context::{self, Context};
use latchkey_core::request::headers::{
    NOT_ENCODED, forwarded, is_lookalike, is_withheld, keeps_encoding, kept_attached,
};
use latchkey_core::request::recipient::Recipient;
use latchkey_core::request::redirect::Delivery;

use super::{Digests, header_bytes, value};

/// A guarded request whose body has arrived.
#[derive(Debug)]
pub struct Guarded {
    /// The index of the request's rule.
    pub rule: usize,
    /// The digest under which the request's key is stored.
    pub identity: Identity,
    /// The claim to send to the server.
    pub claim: Claim,
    /// The digests from which the request's fingerprints are computed.
    pub digests: Digests,
    /// The request's method, address and body, to recognise a request that follows a redirect.
    pub delivery: Delivery,
    /// Whether the request has a payment header, as in x402.
    pub has_payment: bool,
    /// Whether the request goes through an internal listener that has the client's own routes.
    pub has_shared_routes: bool,
    /// What that listener must know, unless an earlier filter has put it into the headers.
    pub context: Option<Context>,
    /// The request headers that carry the client's idempotency key.
    pub client_key: Vec<(String, String)>,
    /// Which key the upstream gets with this request.
    pub upstream_key: UpstreamKey,
    /// Whether the upstream gets the client's own `Accept-Encoding`.
    pub keeps_encoding: bool,
    /// Set if the request must not run: its error, unless the server has a record for it.
    pub refusal: Option<Box<Problem>>,
    /// How the request is sent to the upstream once the claim is granted.
    pub send: Send,
    /// Whether the request is cross-origin (CORS), so that the response must expose Latchkey's
    /// headers.
    pub cross_origin: bool,
    /// Set for an unauthenticated webhook event or a JSON-RPC request, whose replay must be checked
    /// or adapted.
    pub recipient: Option<Recipient>,
}

/// How a guarded request is sent upstream. Latchkey's own headers are added later.
#[derive(Debug)]
pub enum Send {
    /// The gateway sends the request with an HTTP call of its own.
    Detached {
        /// The headers to send upstream, including pseudo headers.
        headers: Vec<(String, String)>,
        /// The body.
        body: Vec<u8>,
    },
    /// Envoy's router, which already has the request, forwards it.
    Attached {
        /// The request headers to remove before Envoy forwards the request.
        remove: Vec<String>,
    },
}

/// The parts of a request that [`Send`] lacks. Both together give the request as it has arrived.
#[derive(Debug, Default)]
pub(super) struct Unsent {
    /// Each header with its index among all.
    headers: Vec<(usize, (String, String))>,
    body: Vec<u8>,
}

impl Unsent {
    pub(super) fn headers(&self, send: &Send) -> Vec<(String, String)> {
        let mut all = match send {
            Send::Detached { headers, .. } => headers.clone(),
            Send::Attached { .. } => Vec::new(),
        };
        for (index, header) in &self.headers {
            all.insert((*index).min(all.len()), header.clone());
        }
        all
    }

    pub(super) fn body<'a>(&'a self, send: &'a Send) -> &'a [u8] {
        match send {
            Send::Detached { body, .. } => body,
            Send::Attached { .. } => &self.body,
        }
    }

    /// The memory of these parts, in bytes.
    pub(super) fn size(&self) -> usize {
        let headers =
            self.headers.iter().map(|(_, header)| header_bytes(std::slice::from_ref(header)));
        headers.fold(self.body.len(), usize::saturating_add)
    }
}

impl Guarded {
    /// The memory of the request's body and headers, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        let sent = match &self.send {
            Send::Detached { headers, body } => header_bytes(headers).saturating_add(body.len()),
            Send::Attached { .. } => 0,
        };
        // `digests` holds a copy of a small request. Take the larger size, so that the request is
        // not counted twice.
        let metadata = self.context.as_ref().map_or(0, |context| context.metadata.len());
        sent.max(self.digests.size()).saturating_add(metadata) as u64
    }
}

/// Adds to `claim` the digests by which the server recognises a request that follows an HTTP
/// redirect, or a webhook event with the same body. Does nothing if the claim already has them.
///
/// A request that follows a redirect has the same key but another URL, and would otherwise look
/// like a reused key. The claim calls these digests `deliveries`. A new claim omits them to save
/// hashing, and says so in `is_brief`. Each of the `secrets` gives its own digests.
pub(crate) fn add_deliveries(
    claim: &mut Claim,
    delivery: &Delivery,
    recipient: Option<&Recipient>,
    secrets: &[Secret],
) {
    if !claim.is_brief {
        return;
    }
    claim.is_brief = false;

    claim.deliveries = delivery.signed(secrets);
    if let Some(recipient) = recipient {
        claim.deliveries.extend(secrets.iter().filter_map(|secret| recipient.signed_body(secret)));
    }
}

/// The two headers that give an internal listener the `context` of a request.
pub(crate) fn context_headers(
    context: &Context,
    send: &Send,
    digests: &Digests,
    rule: &Rule,
) -> [(String, String); 2] {
    let sent = match send {
        Send::Detached { headers, .. } => headers.as_slice(),
        Send::Attached { .. } => &[],
    };
    let all = sent.iter().chain(digests.unsent.headers.iter().map(|(_, header)| header));
    let all = all.map(|(name, text)| (name.as_str(), value::bytes(text)));
    let key_headers: Vec<_> =
        rule.keys().flat_map(|key| &key.headers).map(String::as_str).collect();

    [
        (context::HEADER.to_owned(), context.write(all, &key_headers)),
        (context::ADDRESS_HEADER.to_owned(), context.ip_address().to_owned()),
    ]
}

/// Prepares a request for the upstream, without the headers that must not reach it.
pub(super) fn prepare_send(
    rule: &Rule,
    is_attached: bool,
    mut headers: Vec<(String, String)>,
    body: Vec<u8>,
) -> (Send, Unsent) {
    // `forwarded` and `kept_attached` say which headers may reach the upstream in each mode. A
    // lookalike is a name that an upstream could mistake for one that only the gateway sets, as
    // with `_` in place of `-`.
    let upstream_key = rule.key.upstream_for(&body);
    let keeps_encoding = keeps_encoding(&headers, rule);
    let passes = |(name, _): &(String, String), in_mode: fn(&str, &KeyRule) -> bool| {
        (in_mode(name, &rule.key) || (keeps_encoding && name == NOT_ENCODED.0))
            && !is_lookalike(name, rule)
            && !is_withheld(name, upstream_key)
    };

    if is_attached {
        let removed = headers.iter().filter(|header| !passes(header, kept_attached));
        let remove = removed.map(|(name, _)| name.clone()).collect();
        let headers = headers.into_iter().enumerate().collect();
        return (Send::Attached { remove }, Unsent { headers, body });
    }

    let is_direct = matches!(rule.execute, Execute::Detached { to: ExecuteTo::Direct, .. });
    let mut unsent = Unsent::default();
    let mut index = 0_usize;
    headers.retain_mut(|header| {
        // In a direct call, the context is for the internal listener of another rule.
        let is_sent = (is_pseudo(&header.0) || passes(header, forwarded))
            && !(is_direct && header.0.starts_with(context::FROM_SCRIPT));
        if !is_sent {
            unsent.headers.push((index, std::mem::take(header)));
        }
        index = index.saturating_add(1);
        is_sent
    });
    (Send::Detached { headers, body }, unsent)
}

/// Whether the upstream gets an idempotency key that the gateway derives, instead of the client's
/// own.
#[must_use]
pub fn derives_key(rule: &Rule) -> bool {
    match rule.key.upstream {
        UpstreamKey::Derived | UpstreamKey::Operation => true,
        UpstreamKey::Client => false,
    }
}

/// Whether the rule also stops Envoy's retries of requests that it does not guard.
#[must_use]
pub fn strips_retries(rule: &Rule) -> bool {
    match rule.unkeyed_retries {
        UnkeyedRetries::Strip => true,
        UnkeyedRetries::Keep => false,
    }
}

fn is_pseudo(name: &str) -> bool {
    matches!(name, ":method" | ":path" | ":authority" | ":scheme")
}
