//! Validates `one_at_a_time`, which runs a customer session's requests one after another, and
//! rejects each setting that does not apply to it.

use super::Field;
use crate::bounds::COOLDOWN_MAX_S;
use crate::budget::Budget;
use crate::config::{AnswerWhen, KeyRule, Part, Rule, UpstreamKey, raw};
use crate::http::problem::ErrorFormat;
use crate::record::OnAmbiguous;
use crate::record::session::KEPT;

/// Validates `one_at_a_time`, and returns the request part, such as a cookie, that identifies a
/// customer's session.
pub(super) fn part(rule: &Field<'_>, raw: &raw::Rule) -> Option<Part> {
    if let Some(cooldown_s) = raw.cooldown_s {
        rule.at("cooldown_s").range(cooldown_s, 0, COOLDOWN_MAX_S);
        if raw.one_at_a_time.is_none() {
            rule.at("cooldown_s").error("only works with `one_at_a_time`");
        }
    }

    let text = raw.one_at_a_time.as_ref()?;
    // A setting counts as set if it differs from its default. Under `one_at_a_time`, the default of
    // `key.required` is `false`.
    let upstream = raw.key.upstream.filter(|upstream| *upstream == UpstreamKey::default());
    let incompatible = [
        ("key", raw.key != raw::Key { required: false, upstream, ..raw::Key::default() }),
        ("once_per", raw.once_per.is_some()),
        ("profile", raw.profile.is_some()),
        ("source", raw.source.is_some()),
        ("label", raw.label.is_some()),
        ("previous", !raw.previous.is_empty()),
        ("retry", raw.retry != raw::Retry::default()),
        ("ttl_s", raw.ttl_s != raw::Rule::ttl_s()),
        ("held_ttl_s", raw.held_ttl_s != raw::Rule::held_ttl_s()),
        ("on_ambiguous", raw.on_ambiguous != OnAmbiguous::Hold),
        ("responses.errors", raw.responses.errors == ErrorFormat::Events),
        // `at_once` responds before storing the response. The customer's next purchase could arrive
        // in between, be treated as a duplicate, and get the previous purchase's response.
        ("store.answer", raw.store.answer == AnswerWhen::AtOnce),
    ];
    for (name, is_set) in incompatible {
        if is_set {
            rule.at(name).error(
                "does not work with `one_at_a_time`, which remembers no key or order. Remove one \
                 of them",
            );
        }
    }

    let field = rule.at("one_at_a_time");
    let part = field.valid(text.parse())?;
    if matches!(&part, Part::Header(name) if name == "cookie") {
        field.error(
            "has all cookies, and any of them can change between two tabs. Name one, such as \
             `cookie:sessionid`",
        );
    }
    Some(part)
}

/// Uses the customer's session id as the rule's key. The client's own `Idempotency-Key` passes
/// unchanged.
pub(super) fn apply(rule: &mut Rule, part: Part) {
    rule.key = KeyRule {
        headers: Vec::new(),
        forms: vec![vec![part]],
        upstream: UpstreamKey::Client,
        upstream_without_body: UpstreamKey::Client,
        is_session: true,
        is_credential: true,
        ..rule.key.clone()
    };
    // The default `Budget` has no limits, so a session's requests need no retry tokens.
    rule.retry.budget = Budget::default();
    // A session's record is needed only briefly after its request, for the requests that wait.
    rule.terms.ttl = KEPT.max(rule.terms.lease);
    rule.terms.held_ttl = rule.terms.ttl;
    rule.terms.derives_key = Some(false);
}
