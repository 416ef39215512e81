//! Chooses a request's rule: by its route, its target, `match.when`, and whether it has a session.

use latchkey_core::config::{
    Config, NO_RULE, OnUnmatched, Rule, RuleMode, Target, overrides_method,
};
use latchkey_core::http::problem::{Kind, Problem};
use latchkey_core::request::find_key::{Arrived, Request, Selection};
use latchkey_core::request::misses::Reached;

use super::{Attributes, Decision, Headers, is_guardable, rule_unknown, too_large, unmatched};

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
    /// Whether a rule that may apply is in enforce mode. In observe mode, the request must not be delayed.
    pub must_wait: bool,
    /// The largest `request_body_max_bytes` of the rules that may apply.
    pub bytes_max: usize,
    /// Whether the body may be a large upload, whose beginning can decide.
    pub may_be_upload: bool,
    /// The request's `Content-Length`.
    pub length: Option<u64>,
}

/// What to do with a request for which no rule can be chosen.
pub(super) struct NotChosen {
    pub(super) rule: Option<usize>,
    pub(super) decision: Decision,
    /// Set if the request has missed all rules.
    pub(super) reached: Option<Reached>,
}

impl NotChosen {
    const fn under(rule: usize, decision: Decision) -> Self {
        Self { rule: Some(rule), decision, reached: None }
    }

    const fn missed(reached: Reached, decision: Decision) -> Self {
        Self { rule: None, decision, reached: Some(reached) }
    }
}

/// The rule that the route names in its metadata, or the first that matches. If no rule can be
/// chosen, `Err` says what to do with the request.
pub(super) fn rule<'a>(
    config: &'a Config,
    headers: &Headers,
    [method, path]: [&[u8]; 2],
    attributes: &dyn Attributes,
    body: BodySoFar<'_>,
) -> Result<(usize, &'a Rule), NotChosen> {
    let named = match attributes.get(&ROUTE_RULE).filter(|name| !name.is_empty()) {
        Some(name) if name == NO_RULE.as_bytes() => {
            return Err(NotChosen::missed(Reached::NoRule(None), Decision::Pass));
        }
        Some(name) => {
            let unknown = || NotChosen {
                rule: None,
                decision: Decision::Reject(rule_unknown()),
                reached: None,
            };
            Some(config.rule_named(&name).ok_or_else(unknown)?)
        }
        None => None,
    };
    let without_rule =
        |decision| NotChosen::missed(Reached::NoRule(named.map(|(index, _)| index)), decision);
    let overrides = headers.0.iter().filter(|(name, _)| overrides_method(name));
    let methods: Vec<_> =
        [method].into_iter().chain(overrides.map(|(_, value)| value.as_slice())).collect();
    // Most requests are pages, and need no spellings of their path.
    let guards_get = |rule: &Rule| rule.matches.methods.iter().any(|method| method == "GET");
    if matches!(methods[..], [b"GET"]) && !config.rules.iter().any(guards_get) {
        return Err(without_rule(Decision::Pass));
    }
    let target = Target::new(methods, headers.first(":authority").unwrap_or_default(), path);
    let first = match named {
        Some((_, rule)) => named.filter(|_| rule.matches.has_method(&target)),
        None => config.rule_for(&target),
    };
    let Some((index, rule)) = first else {
        return Err(without_rule(match config.on_unmatched {
            _ if !target.is_unsafe() => Decision::Pass,
            OnUnmatched::Pass => Decision::Unmatched,
            OnUnmatched::Reject => Decision::Reject(unmatched()),
        }));
    };
    let is_alone = config.rules.len() == 1;
    if rule.matches.when.is_none()
        && !rule.matches.is_path_too_long(&target)
        && (is_alone || by_session(rule, headers, body) == Selection::Fits)
    {
        return Ok((index, rule));
    }
    let mut candidates = config.rules_for(&target);
    candidates.retain(|(other, _)| *other != index);
    candidates.insert(0, (index, rule));
    by_condition(&candidates, &target, headers, body)
}

/// A request without a session does not fit a rule with `one_at_a_time`.
fn by_session(rule: &Rule, headers: &Headers, body: BodySoFar<'_>) -> Selection {
    let Some(part) = rule.one_at_a_time() else { return Selection::Fits };
    let request = Request { headers: &headers.0, body: body.bytes, matches: &rule.matches };
    match body.arrived {
        Arrived::Headers | Arrived::Beginning if part.path().is_some() => Selection::NeedsBody,
        Arrived::TooMuch if part.path().is_some() => Selection::Fits,
        _ if request.lacks_session(part) => Selection::Other,
        Arrived::Headers | Arrived::Beginning | Arrived::TooMuch | Arrived::Whole => {
            Selection::Fits
        }
    }
}

/// The first of the `candidates` whose `match.when` fits, and whose session the request has.
fn by_condition<'a>(
    candidates: &[(usize, &'a Rule)],
    target: &Target<'_>,
    headers: &Headers,
    body: BodySoFar<'_>,
) -> Result<(usize, &'a Rule), NotChosen> {
    let mut possible = Vec::new();
    let mut observed_refusal = None;
    let mut without_session = None;
    let mut reached = Reached::Condition(candidates.first().map_or(0, |(index, _)| *index));
    for &(index, rule) in candidates {
        let request = Request { headers: &headers.0, body: body.bytes, matches: &rule.matches };
        let mut selection = request.selection(body.arrived);
        if selection == Selection::Fits && candidates.len() > 1 {
            selection = by_session(rule, headers, body);
            if selection == Selection::Other {
                without_session.get_or_insert((index, rule));
            }
        }
        let problem = match selection {
            _ if rule.matches.is_path_too_long(target) => path_too_long(),
            Selection::Other => continue,
            Selection::Undecided => {
                reached = Reached::UndecidedBody(index);
                continue;
            }
            // The body of an upgrade or a gRPC request may never end, so such a request gets the
            // rule without waiting for its body.
            Selection::NeedsBody if is_guardable(headers) => {
                possible.push((index, rule));
                continue;
            }
            Selection::Fits | Selection::NeedsBody if possible.is_empty() => {
                return Ok((index, rule));
            }
            Selection::Fits | Selection::NeedsBody => {
                possible.push((index, rule));
                break;
            }
            Selection::TooLarge => too_large(rule),
            Selection::Unreadable(error) => {
                not_guardable(&format!("the gateway cannot tell which operation it is: {error}"))
            }
            Selection::Batch => not_guardable(
                "it is a batch that may have a guarded operation. Send that operation alone",
            ),
        };
        if rule.mode == RuleMode::Enforce {
            return Err(NotChosen::under(index, Decision::Reject(problem)));
        }
        // Keep looking: a rule in observe mode must not let the request past a later rule in enforce mode.
        observed_refusal.get_or_insert(NotChosen::under(index, Decision::ObserveRefused(problem)));
    }
    let Some((index, first)) = possible.first() else {
        // The session's rule lets the request pass, and counts it as `unkeyed`.
        if let Some(rule) = without_session.filter(|_| observed_refusal.is_none()) {
            return Ok(rule);
        }
        // No `match.when` fits, so the request passes. `on_unmatched` does not reject it, because its path has a rule.
        return Err(observed_refusal.unwrap_or(NotChosen::missed(reached, Decision::Unmatched)));
    };
    let request = Request { headers: &headers.0, body: &[], matches: &first.matches };
    let undecided = Undecided {
        may_be_upload: request.may_be_upload(),
        length: request.length(),
        headers: headers.clone(),
        must_wait: possible.iter().any(|(_, rule)| rule.mode == RuleMode::Enforce),
        bytes_max: possible
            .iter()
            .map(|(_, rule)| rule.request_body_max_bytes as usize)
            .max()
            .unwrap_or(0),
    };
    Err(NotChosen::under(*index, Decision::ReadBody(Box::new(undecided))))
}

fn not_guardable(why: &str) -> Problem {
    Problem::new(Kind::NotGuardable, 400, format!("This request was not sent, because {why}."))
}

fn path_too_long() -> Problem {
    Problem { status: 414, ..not_guardable("its path is longer than 8 KiB. Send a shorter path") }
}
