//! `latchkey check`: finds settings of a rule that have no effect. The filter accepts them, so that
//! a running gateway can be upgraded.

use latchkey_core::config::{Config, MissingClient, Rule, UnkeyedRetries};
use latchkey_core::fingerprint::BodyMode;
use latchkey_core::http::problem::ErrorFormat;
use serde_json::Value;

use super::passes_without_key;
use crate::finding::{Findings, Place};
use crate::lint::Lint;

/// `written` is the rule without its defaults. Values that only repeat a default are no mistakes.
pub(super) fn check(
    config: &Config,
    rule: &Rule,
    written: &Value,
    place: &dyn Fn(&str) -> Place,
    found: &mut Findings,
) {
    let mut add = |field: &str, why: &str, instead: &str| {
        let what = format!("`{field}` has no effect, because {why}");
        found.add(Lint::SettingWithoutEffect, place(&format!(".{field}")), what, instead);
    };

    // A fingerprint (`recipe`) tells whether a retry equals the first request. With
    // `BodyMode::Ignore`, only headers count, and for events the key alone decides.
    let compares_headers = rule.has_implied_headers();
    let compares =
        compares_headers || rule.recipes().iter().any(|recipe| recipe.body != BodyMode::Ignore);
    if let Some(recipe) = rule.fingerprints.first().filter(|recipe| recipe.body == BodyMode::Ignore)
    {
        let remove = "remove it";
        for (field, is_fine, instead) in [
            (
                "headers",
                compares_headers || recipe.headers.is_empty(),
                "name the headers in `key.parts`",
            ),
            ("body_exclude", recipe.body_exclude.is_empty(), remove),
            ("normalize", recipe.normalize.is_empty(), remove),
        ] {
            if !is_fine {
                add(
                    &format!("fingerprint.{field}"),
                    "the key alone says what a request is",
                    instead,
                );
            }
        }
    }

    let is_written = |pointer| written.pointer(pointer).is_some_and(|value| !value.is_null());
    // The status is for a reused key with another request. 422 is the default.
    let uses_mismatch_status = compares && rule.responses.errors != ErrorFormat::Events;
    if is_written("/on_mismatch/status") && rule.mismatch_status != 422 && !uses_mismatch_status {
        let why =
            if compares { "all errors of events are 503" } else { "the rule compares no requests" };
        add("on_mismatch.status", why, "remove it");
    }
    if written["key"]["syntax"] == "strict" && rule.key.body.is_some() {
        add("key.syntax", "a key in the body is taken as it is", "remove it");
    }
    if is_written("/on_conflict/wait") && config.limits.waiters_max == 0 {
        add("on_conflict.wait", "`limits.waiters_max` is 0", "raise that limit, or use `reject`");
    }

    let passes_some = passes_without_key(rule)
        || rule.clients().any(|client| client.missing == MissingClient::Bypass);
    if rule.unkeyed_retries == UnkeyedRetries::Keep && !passes_some {
        add("unkeyed_retries", "no request passes this rule unguarded", "remove it");
    }
}
