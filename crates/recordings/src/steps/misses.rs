//! Explains for `latchkey check --requests` why the filter has let a recorded request pass
//! unguarded (a miss), and how much that request looks like the payment that the rule was written
//! for.

use latchkey_core::config::{NO_RULE, Part, Rule};
use latchkey_core::http::condition::Choice;
use latchkey_core::request::misses::Reason;
use serde::Serialize;

use crate::call::Call;
use crate::gateway::{Handling, Rules};
use crate::har::Exchange;
use crate::secrets::printable;

#[derive(Serialize)]
pub(crate) struct Miss {
    /// `None` if no rule comes close.
    pub(crate) rule: Option<String>,
    pub(crate) reason: &'static str,
    pub(crate) why: String,
    #[serde(skip)]
    pub(crate) remedy: String,
    /// Whether the request is surely the rule's payment: the rule matches it, and it only lacks
    /// something such as its key.
    #[serde(skip)]
    pub(crate) is_payment: bool,
    /// Whether the request may be the rule's payment, which is assumed if the rule guards no other
    /// request. False for the GET of a checkout page.
    #[serde(skip)]
    pub(crate) is_candidate: bool,
    /// Whether the rule's condition excludes the request, which makes it another call.
    #[serde(skip)]
    pub(crate) is_excluded: bool,
}

/// One `Miss` for each reason that the filter has given for letting the request pass.
pub(super) fn describe(
    rules: &Rules<'_>,
    handling: &Handling,
    exchange: &Exchange,
    call: &Call,
) -> Vec<Miss> {
    let mut misses = Vec::new();
    for &(index, reason) in &handling.misses {
        let rule = index.and_then(|index| rules.config.rules.get(index));
        let (why, remedy) = reason.explained();
        let mut miss = Miss {
            rule: rule.map(|rule| rule.name.clone()),
            reason: reason.name(),
            why: why.to_owned(),
            remedy: remedy.to_owned(),
            is_payment: false,
            is_candidate: false,
            is_excluded: reason == Reason::Condition,
        };

        match (rule, reason) {
            (None, _) => {}
            (Some(rule), Reason::Method | Reason::Host | Reason::Path) => {
                add_other_target(&mut miss, rule, reason, exchange);
            }
            (Some(rule), Reason::Condition) => add_unsent_part(&mut miss, rule, call),
            (Some(rule), Reason::NoSession) => add_session(&mut miss, rule, exchange, call),
            (Some(_), Reason::UndecidedBody) => miss.is_candidate = true,
            (Some(_), Reason::NoKey | Reason::NoClient | Reason::NoServer) => {
                miss.is_payment = true
            }
        }

        if reason == Reason::Path && rules.route(exchange).rule.as_deref() == Some(NO_RULE) {
            miss.why = "its route in Envoy turns Latchkey off".to_owned();
            miss.remedy =
                "Enable the filter on that route, and remove `rule: off` from its metadata."
                    .to_owned();
        }
        misses.push(miss);
    }
    misses
}

/// The request has another method, host or path than the rule.
fn add_other_target(miss: &mut Miss, rule: &Rule, reason: Reason, exchange: &Exchange) {
    // The filter has not read the body, so a condition on it may exclude the request.
    let when = rule.matches.when.as_ref();
    miss.is_excluded = when.is_some_and(|when| when.fields().next().is_some());
    miss.is_candidate = exchange.is_action() || (when.is_some() && !miss.is_excluded);

    if reason == Reason::Method {
        let method = printable(&exchange.method);
        miss.remedy = format!("If this request pays, add {method:?} to `match.methods`.");
    }
}

/// The request has failed `match.when`. Says so if it lacks a tested part altogether. For a GraphQL
/// mutation, suggests a condition on `query`, since many clients name their operation only there.
fn add_unsent_part(miss: &mut Miss, rule: &Rule, call: &Call) {
    let mut wanted = rule.matches.when.iter().flat_map(|when| &when.parts);
    let unsent = wanted.find(|(part, choices)| {
        choices.iter().all(|choice| choice.text().is_some())
            && !matches!(part, Part::Path(_))
            && call.request.get(&part.to_string()).is_none()
    });
    let Some((part, choices)) = unsent else { return };
    miss.why = format!("{}, because the request has no `{part}`", miss.why);

    if let Some(operation) = call.graphql().filter(|text| text.starts_with("mutation ")) {
        let field = operation.rsplit(' ').next().unwrap_or_default();
        let query = call.request.get("body:query").unwrap_or_default().to_lowercase();
        let mut names = choices.iter().filter_map(Choice::text);
        miss.is_candidate = names.any(|name| query.contains(&name.to_lowercase()));
        miss.remedy = format!(
            "If this mutation pays, let `match.when` be {{\"body:query\": {{\"contains\": \
             \"{field}\"}}}}."
        );
    }
}

/// The request lacks the session that the rule's `one_at_a_time` reads.
fn add_session(miss: &mut Miss, rule: &Rule, exchange: &Exchange, call: &Call) {
    let part = rule.one_at_a_time().map(ToString::to_string).unwrap_or_default();
    miss.why = format!("{}, because the request has no `{part}`", miss.why);

    // The request that begins a session cannot have it yet.
    miss.is_payment = exchange.is_action() && call.response.get(&part).is_none();
    miss.is_candidate = true;
    miss.remedy += " `latchkey check --requests FILE` lists the cookies without rules.";
}
