//! Chooses a request's rule: by its route, its target, `match.when`, and whether it has a session.
//!
//! `match.when` is a rule's condition on the request, which may need the body. A *session* is a
//! customer's login, which a rule with `one_at_a_time` locks in place of a key.
//!
//! A rule in *enforce* mode stops duplicates, and one in *observe* mode only reports them. A
//! `Selection` says whether one rule fits: `Other` means that it does not, and `Undecided` that the
//! beginning of a large body lacks the field and no more is read, so the rule is skipped.

use latchkey_core::config::{
    Config, KeyRule, NO_RULE, OnUnmatched, Rule, RuleMode, Target, overrides_method,
};
use latchkey_core::key::{FieldError, KeyError};
use latchkey_core::request::find_key::{Arrived, Request, Selection};
use latchkey_core::request::misses::Reached;

use super::errors::{
    operation_unreadable, path_too_long, rule_undecidable, rule_unknown, too_large, unmatched,
};
use super::{Attributes, Decision, Headers};

/// Where a route names its rule: `metadata: {filter_metadata: {latchkey: {rule: payments}}}`.
const ROUTE_RULE: [&str; 5] = ["xds", "route_metadata", "filter_metadata", "latchkey", "rule"];

/// What the filter has of a request's body.
#[derive(Clone, Copy, Debug)]
pub struct BodySoFar<'a> {
    /// How much of the body has arrived.
    pub arrived: Arrived,
    /// The bytes of the body that the filter has so far.
    pub bytes: &'a [u8],
}

/// A request whose rule cannot be chosen until its body has arrived.
#[derive(Debug)]
pub struct Undecided {
    /// The request's headers, as the client has sent them.
    pub headers: Headers,
    /// Whether a rule that may apply is in enforce mode. In observe mode, the request must not be
    /// delayed.
    pub must_wait: bool,
    /// The largest `request_body_max_bytes` of the rules that may apply.
    pub bytes_max: usize,
    /// Whether the body may be a large upload, whose beginning can decide.
    pub may_be_upload: bool,
    /// The request's `Content-Length`.
    pub length: Option<u64>,
}

impl Undecided {
    /// `possible` has the rules that may apply, and begins with `first`.
    fn new(headers: &Headers, first: &Rule, possible: &[(usize, &Rule)]) -> Self {
        let request = Request::new(first, &headers.0, &[]);
        let body_limits = possible.iter().map(|(_, rule)| rule.request_body_max_bytes as usize);
        Self {
            may_be_upload: request.may_be_upload(),
            length: request.length(),
            headers: headers.clone(),
            must_wait: possible.iter().any(|(_, rule)| rule.mode == RuleMode::Enforce),
            bytes_max: body_limits.max().unwrap_or(0),
        }
    }
}

/// What to do with a request for which no rule can be chosen.
pub(super) struct NotChosen {
    /// The index of the rule that rejects the request, or of the first that may apply once the body
    /// has arrived.
    pub(super) rule: Option<usize>,
    pub(super) decision: Decision,
    /// Set if no rule guards the request: how close it came to one, for the statistics.
    pub(super) reached: Option<Reached>,
}

impl NotChosen {
    const fn under_rule(rule: usize, decision: Decision) -> Self {
        Self { rule: Some(rule), decision, reached: None }
    }

    const fn missed(reached: Reached, decision: Decision) -> Self {
        Self { rule: None, decision, reached: Some(reached) }
    }
}

/// The rule that the route names in its metadata, or the first that matches. If no rule can be
/// chosen, `Err` says what to do with the request.
pub(super) fn choose_rule<'a>(
    config: &'a Config,
    headers: &Headers,
    method: &[u8],
    path: &[u8],
    attributes: &dyn Attributes,
    body: BodySoFar<'_>,
) -> Result<(usize, &'a Rule), NotChosen> {
    let route_rule = route_rule(config, attributes)?;

    let methods = all_methods(method, headers);
    // Most requests are GETs. Unless a rule guards GET, skip the work of normalizing their path.
    if matches!(methods[..], [b"GET"]) && !config.rules.iter().any(guards_get) {
        let no_rule = Reached::NoRule(route_rule.map(|(index, _)| index));
        return Err(NotChosen::missed(no_rule, Decision::Pass));
    }

    let target = Target::new(methods, headers.first(":authority").unwrap_or_default(), path);
    let chosen = choose_by_method(config, route_rule, &target, headers, body);
    if let Err(NotChosen { decision: Decision::Unmatched, .. }) = chosen
        && let Some(keyed) = choose_by_key(config, route_rule, &target, headers, body)
    {
        return keyed;
    }
    chosen
}

/// [`choose_rule`] among the rules that guard the request's method with or without a key.
fn choose_by_method<'a>(
    config: &'a Config,
    route_rule: Option<(usize, &'a Rule)>,
    target: &Target<'_>,
    headers: &Headers,
    body: BodySoFar<'_>,
) -> Result<(usize, &'a Rule), NotChosen> {
    // A route's own rule replaces the match by host and path, but its methods still apply.
    let first_match = match route_rule {
        Some((index, rule)) if rule.matches.has_method(target) => Some((index, rule)),
        Some(_) => None,
        None => config.rule_for(target),
    };
    let Some((index, rule)) = first_match else {
        let no_rule = Reached::NoRule(route_rule.map(|(index, _)| index));
        return Err(NotChosen::missed(no_rule, decide_unmatched(config, target)));
    };

    // The usual case: the first match has no condition, so no other rule needs a look. A request
    // that lacks the rule's session may fit a later rule, so check that unless there is none.
    let is_only_rule = config.rules.len() == 1;
    if rule.matches.when.is_none()
        && !rule.matches.is_path_too_long(target)
        && (is_only_rule || select_by_session(rule, headers, body) == Selection::Fits)
    {
        return Ok((index, rule));
    }

    // Try the first match first, even if it is the route's rule and not the first in the list.
    let mut candidates = config.rules_for(target);
    candidates.retain(|(other, _)| *other != index);
    candidates.insert(0, (index, rule));
    choose_by_condition(&candidates, target, headers, body)
}

/// The rule for a PUT or DELETE that no rule lists, if the request has a key for it. `None` if the
/// request passes.
fn choose_by_key<'a>(
    config: &'a Config,
    route_rule: Option<(usize, &'a Rule)>,
    target: &Target<'_>,
    headers: &Headers,
    body: BodySoFar<'_>,
) -> Option<Result<(usize, &'a Rule), NotChosen>> {
    let rules = match route_rule {
        Some((index, rule)) if rule.matches.has_keyed_method(target) => vec![(index, rule)],
        Some(_) => return None,
        None => config.rules_for_key(target),
    };

    let mut candidates = Vec::new();
    for &(index, rule) in &rules {
        match has_key(rule, headers, body) {
            Some(true) => candidates.push((index, rule)),
            Some(false) => {}
            None => {
                let undecided = Box::new(Undecided::new(headers, rule, &rules));
                return Some(Err(NotChosen::under_rule(index, Decision::ReadBody(undecided))));
            }
        }
    }
    (!candidates.is_empty()).then(|| choose_by_condition(&candidates, target, headers, body))
}

/// Whether the request has a key for any version of `rule`. `None` if only more of its body can
/// tell. An invalid key counts, but a body that the rule cannot read does not, such as a large
/// upload.
fn has_key(rule: &Rule, headers: &Headers, body: BodySoFar<'_>) -> Option<bool> {
    let is_whole = body.arrived == Arrived::Whole;
    let request = Request::new(rule, &headers.0, if is_whole { body.bytes } else { &[] });
    let has_key_at = |key: &KeyRule| match request.key(key) {
        Ok(found) => found.is_some(),
        Err(KeyError::Field(error)) if key.reads_body() => {
            matches!(error, FieldError::Twice | FieldError::NotText)
        }
        Err(_) => true,
    };
    if rule.keys().any(has_key_at) {
        return Some(true);
    }

    let is_too_long = request.length() > Some(rule.request_body_max_bytes.into());
    let may_be_in_rest = matches!(body.arrived, Arrived::Headers | Arrived::Beginning)
        && rule.keys().any(KeyRule::reads_body)
        && headers.is_guardable()
        && !request.may_be_upload()
        && !is_too_long;
    if may_be_in_rest { None } else { Some(false) }
}

/// The rule that the route names in its metadata, if any. `Err` if the route is exempt from all
/// rules, or names an unknown rule.
fn route_rule<'a>(
    config: &'a Config,
    attributes: &dyn Attributes,
) -> Result<Option<(usize, &'a Rule)>, NotChosen> {
    let Some(name) = attributes.get(&ROUTE_RULE).filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    if name == NO_RULE.as_bytes() {
        return Err(NotChosen::missed(Reached::NoRule(None), Decision::Pass));
    }

    let Some(named) = config.rule_named(&name) else {
        let decision = Decision::Reject(rule_unknown());
        return Err(NotChosen { rule: None, decision, reached: None });
    };
    Ok(Some(named))
}

/// The request's `method`, and those that headers such as `X-HTTP-Method-Override` name.
pub(super) fn all_methods<'a>(method: &'a [u8], headers: &'a Headers) -> Vec<&'a [u8]> {
    let mut methods = vec![method];
    for (name, value) in &headers.0 {
        if overrides_method(name) {
            methods.push(value.as_slice());
        }
    }
    methods
}

fn guards_get(rule: &Rule) -> bool {
    rule.matches.methods.iter().any(|method| method == "GET")
}

/// What to do with a request whose method, host and path match no rule.
fn decide_unmatched(config: &Config, target: &Target<'_>) -> Decision {
    if !target.is_unsafe() {
        return Decision::Pass;
    }
    match config.on_unmatched {
        OnUnmatched::Pass => Decision::Unmatched,
        OnUnmatched::Reject => Decision::Reject(unmatched()),
    }
}

/// Whether the request has the session that `rule` locks: `Fits` if so or if the rule locks none,
/// `Other` if not, and `NeedsBody` if the body has yet to show it.
fn select_by_session(rule: &Rule, headers: &Headers, body: BodySoFar<'_>) -> Selection {
    let Some(part) = rule.one_at_a_time() else { return Selection::Fits };
    let request = Request::new(rule, &headers.0, body.bytes);
    match body.arrived {
        // `part.path()` is set if the session is a field of the body.
        Arrived::Headers | Arrived::Beginning if part.path().is_some() => Selection::NeedsBody,
        // The session may be in the part that is not read, so the request stays with this rule.
        Arrived::TooMuch if part.path().is_some() => Selection::Fits,
        _ if request.lacks_session(part) => Selection::Other,
        Arrived::Headers | Arrived::Beginning | Arrived::TooMuch | Arrived::Whole => {
            Selection::Fits
        }
    }
}

/// The first of the `candidates` whose `match.when` fits, and whose session the request has. `Err`
/// says what to do otherwise: wait for the body, reject the request, or let it pass.
fn choose_by_condition<'a>(
    candidates: &[(usize, &'a Rule)],
    target: &Target<'_>,
    headers: &Headers,
    body: BodySoFar<'_>,
) -> Result<(usize, &'a Rule), NotChosen> {
    // The rules that may still apply once the body has arrived.
    let mut possible = Vec::new();
    let first_index = candidates.first().map_or(0, |(index, _)| *index);
    let mut fallbacks = Fallbacks {
        observed_refusal: None,
        without_session: None,
        reached: Reached::Condition(first_index),
    };

    for &(index, rule) in candidates {
        let request = Request::new(rule, &headers.0, body.bytes);
        let mut selection = request.selection(body.arrived);
        if selection == Selection::Fits && candidates.len() > 1 {
            selection = select_by_session(rule, headers, body);
            if selection == Selection::Other {
                fallbacks.without_session.get_or_insert((index, rule));
            }
        }

        // Each arm either goes on with the search, ends it, or has an error for this rule.
        let problem = match selection {
            _ if rule.matches.is_path_too_long(target) => path_too_long(),
            Selection::Other => continue,
            Selection::Undecided => {
                fallbacks.reached = Reached::UndecidedBody(index);
                continue;
            }
            // The body of an upgrade or a gRPC request may never end, so such a request gets the
            // rule without waiting for its body.
            Selection::NeedsBody if headers.is_guardable() => {
                possible.push((index, rule));
                continue;
            }
            Selection::Fits | Selection::NeedsBody if possible.is_empty() => {
                return Ok((index, rule));
            }
            // This rule takes the request unless an earlier one does, which only the body can show.
            Selection::Fits | Selection::NeedsBody => {
                possible.push((index, rule));
                break;
            }
            Selection::TooLarge => too_large(rule),
            Selection::Unreadable(error) => operation_unreadable(error),
            Selection::Batch => rule_undecidable(
                "it is a batch that may have a guarded operation. Send that operation alone",
            ),
        };

        if rule.mode == RuleMode::Enforce {
            return Err(NotChosen::under_rule(index, Decision::Reject(problem)));
        }
        // Keep looking: a rule in observe mode must not let the request past a later rule in
        // enforce mode.
        let refusal = NotChosen::under_rule(index, Decision::ObserveRefused(problem));
        fallbacks.observed_refusal.get_or_insert(refusal);
    }

    if let Some(&(index, first)) = possible.first() {
        let undecided = Undecided::new(headers, first, &possible);
        return Err(NotChosen::under_rule(index, Decision::ReadBody(Box::new(undecided))));
    }
    fallbacks.choose()
}

/// What the search for a rule has passed over, in case no rule fits.
struct Fallbacks<'a> {
    /// The first error of a rule in observe mode.
    observed_refusal: Option<NotChosen>,
    /// The first rule for which only the session is missing, with its index.
    without_session: Option<(usize, &'a Rule)>,
    /// For the statistics: the rule that came closest, and why it did not fit.
    reached: Reached,
}

impl<'a> Fallbacks<'a> {
    fn choose(self) -> Result<(usize, &'a Rule), NotChosen> {
        if let Some(refusal) = self.observed_refusal {
            return Err(refusal);
        }
        // The session's rule lets the request pass, and counts it as `unkeyed`.
        if let Some(session_rule) = self.without_session {
            return Ok(session_rule);
        }

        // No `match.when` fits, so the request passes. `on_unmatched` does not reject it, because
        // its path has a rule.
        Err(NotChosen::missed(self.reached, Decision::Unmatched))
    }
}
