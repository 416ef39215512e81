//! `latchkey check`: checks rules with `one_at_a_time`, which lets only one request of a user's
//! session run at a time. Finds rules that protect less than it seems, or that reject legitimate
//! requests.
//!
//! `part` is where a request has its session, such as a cookie. A *cooldown* also rejects the
//! session's requests for some seconds after a payment.

use latchkey_core::config::{Execute, Match, Part, PathMatch, Rule, RuleMode};
use latchkey_core::http::classify::Word;
use latchkey_core::http::condition::Choice;
use serde_json::Value;

use super::covering::{covers, covers_host, covers_path, has_path};
use super::passes_without_key;
use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// `written` is the rule without its defaults, and `later` has the rules after it.
pub(super) fn check(
    rule: &Rule,
    written: &Value,
    later: &[Rule],
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let Some(part) = rule.one_at_a_time() else { return };
    let name = &rule.name;

    if !part.is_credential() && rule.client.may_be_shared() && !rule.compares_credential() {
        let what = format!("only `{part}` keeps the callers of the rule `{name}` apart");
        let instead = "a value that is random and secret, such as the session's cookie";
        found.add(Lint::SessionGuessable, place(".one_at_a_time"), what, instead);
    }

    if rule.execute == Execute::Attached {
        let what = format!("the rule `{name}` has `one_at_a_time`, and runs attached");
        found.add(Lint::SessionAttached, place(".execute"), what, "a detached mode");
    }

    if matches!(part, Part::Cookie(cookie) if changes_with_each_response(cookie)) {
        let what = format!(
            "the rule `{name}` has the session in `{part}`, which may change with each response"
        );
        let instead = "a cookie whose value stays the same during a purchase";
        found.add(Lint::SessionCookieChanges, place(".one_at_a_time"), what, instead);
    }

    if let Some(next) = refusing_rule(rule, later) {
        let what = format!(
            "a request without `{part}` skips the rule `{name}`, and the rule `{}` can refuse it",
            next.name
        );
        let instead =
            format!("narrow the rule `{}`, unless such requests have its key and order", next.name);
        found.add(Lint::SessionMissingRefused, place(".one_at_a_time"), what, instead);
    }

    if rule.cooldown_s > 0 {
        check_cooldown(rule, place, found);
    }

    // Whoever writes a cooldown means a payment.
    let is_for_payments = written["cooldown_s"].as_u64() > Some(0);
    if !is_for_payments && rule.on_conflict.wait_ms > 0 && may_get_webhooks(rule, part) {
        let what = format!(
            "the rule `{name}` takes two equal requests with one `{part}` for a double click"
        );
        let instead = r#"for a webhook, `"on_conflict": {"reject": {}}, "cooldown_s": 0`. For a payment, `"cooldown_s": 60`"#;
        found.add(Lint::NotificationSwallowed, place(".on_conflict"), what, instead);
    }
}

/// Whether the rule looks like one for webhooks. These have a fixed path and no login session, so
/// its `session` would be a payment's id in the body or the query of a request other than `GET`.
fn may_get_webhooks(rule: &Rule, session: &Part) -> bool {
    matches!(session, Part::Field(_) | Part::Query(_))
        && !session.is_credential()
        && rule.matches.methods.iter().any(|method| method != "GET")
}

/// Finds cooldowns that would reject an honest next request: a second card after a decline, or the
/// next step of a checkout.
fn check_cooldown(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    let Rule { name, statuses, matches, .. } = rule;
    if statuses.declined.is_empty()
        && statuses.conditions.iter().all(|(word, _)| *word != Word::Declined)
    {
        let what = format!(
            "the rule `{name}` has a cooldown and names no decline, so a second card may be refused"
        );
        let instead = "`outcomes.declined`, with the status or the condition of a declined card";
        found.add(Lint::CooldownRefusesHonest, place(".cooldown_s"), what, instead);
    }

    if matches.paths.len() > 1 || matches.paths.iter().any(may_match_several_steps) {
        let what = format!(
            "the rule `{name}` has a cooldown and several paths, so one step can block the next"
        );
        let instead = "a rule with `match.path_exact` for the path that pays, and a rule with \
                       `\"cooldown_s\": 0` for the others";
        found.add(Lint::CooldownRefusesHonest, place(".paths"), what, instead);
    }
}

/// Whether one entry can match several steps of a checkout. For a regular expression we guess: it
/// has alternatives or an open end, or it takes a made-up word after its fixed start.
fn may_match_several_steps(path: &PathMatch) -> bool {
    let pattern = match path {
        PathMatch::Prefix(_) => return true,
        PathMatch::Regex(regex) if regex.template().is_none() => {
            regex.pattern().trim_start_matches('^')
        }
        PathMatch::Regex(_) | PathMatch::Exact(_) => return false,
    };
    if pattern.contains('|') || pattern.ends_with(".*") {
        return true;
    }

    let start = pattern.split(['.', '[', '(', '\\']).next().unwrap_or_default();
    ["step", "/step"].iter().any(|step| has_path(path, &format!("{start}{step}")))
}

/// Whether the cookie's name is that of a known cookie whose value changes with each response.
///
/// Rails names its cookie `_APP_session`, and Laravel `APP_session` or `APP-session`. The others
/// are those of Rack, Play, Auth.js, Laravel's CSRF token, and AWS's load balancer.
fn changes_with_each_response(cookie: &str) -> bool {
    let cookie = cookie.to_ascii_lowercase();
    let ends = ["_session", "-session", "rack.session", ".session-token", "xsrf-token", "awsalb"];
    // CodeIgniter's cookie is an id.
    ends.iter().any(|end| cookie.ends_with(end)) && cookie != "ci_session"
}

/// The first of the `later` rules that can get a request of `rule` without a session, and needs a
/// key or an order.
fn refusing_rule<'a>(rule: &Rule, later: &'a [Rule]) -> Option<&'a Rule> {
    for next in later.iter().filter(|next| overlap(&rule.matches, &next.matches)) {
        if next.mode == RuleMode::Enforce && !passes_without_key(next) {
            return Some(next);
        }
        // This rule takes all remaining requests, so no later one sees them.
        if !next.key.is_session && covers(&next.matches, &rule.matches) {
            break;
        }
    }
    None
}

/// Whether the regular expression `pattern` matches an example path of `other`. A prefix is
/// completed from the pattern's template: `/carts` and `/carts/{id}/pay` give `/carts/{id}/pay`.
fn may_fit_pattern(pattern: &PathMatch, other: &PathMatch) -> bool {
    let PathMatch::Regex(regex) = pattern else { return false };
    let mut example = match other {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => path.clone(),
        PathMatch::Regex(other) => other.template().unwrap_or_default().to_owned(),
    };
    if let (PathMatch::Prefix(prefix), Some(template)) = (other, regex.template()) {
        example.extend(
            template.split('/').skip(prefix.split('/').count()).flat_map(|segment| ["/", segment]),
        );
    }
    has_path(pattern, &example)
}

/// Whether one request may fit both matches.
fn overlap(one: &Match, other: &Match) -> bool {
    one.methods.iter().any(|method| other.methods.contains(method))
        && (takes_a_path_of(one, other) || takes_a_path_of(other, one))
        && (takes_a_host_of(one, other) || takes_a_host_of(other, one))
        && !have_exclusive_conditions(one, other)
}

fn takes_a_path_of(outer: &Match, inner: &Match) -> bool {
    outer.paths.iter().any(|by| {
        inner
            .paths
            .iter()
            .any(|path| covers_path(by, path, outer.ignore_case) || may_fit_pattern(by, path))
    })
}

fn takes_a_host_of(outer: &Match, inner: &Match) -> bool {
    outer.hosts.is_empty()
        || outer.hosts.iter().any(|by| inner.hosts.iter().any(|host| covers_host(by, host)))
}

/// Two `match.when` exclude each other if they demand different exact values of one part.
fn have_exclusive_conditions(one: &Match, other: &Match) -> bool {
    let (Some(when), Some(other_when)) = (&one.when, &other.when) else { return false };
    let is_exact = |choice: &Choice| matches!(choice, Choice::Text(_) | Choice::Number(_));

    for (part, choices) in &when.parts {
        for (other_part, other_choices) in &other_when.parts {
            let are_exact = choices.iter().chain(other_choices).all(is_exact);
            let share_value = choices.iter().any(|choice| other_choices.contains(choice));
            if other_part == part && are_exact && !share_value {
                return true;
            }
        }
    }
    false
}
