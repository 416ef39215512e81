//! `envoy-config --into --config rules.json` replaces the filter's configuration that is *embedded*
//! in Envoy's file. A few fields are *inherited*: they stay if `rules.json` lacks them. This module
//! copies these fields, and writes the notes that tell the user.

use latchkey_core::config::{Config, Limits};
use serde_json::{Value, json};

use crate::checks::listening_room;
use crate::edit::Change;
use crate::finding::{Finding, Findings};
use crate::input::Document;
use crate::lint::Lint;
use crate::read::{Case, Gateway};
use crate::source::Source;

/// Stored keys are found and read by these fields, so new rules must not drop one by accident. Nor
/// must they end a pause.
const FIELDS: [&str; 6] =
    ["namespace", "previous_namespace", "secrets", "state", "limits", "paused"];

/// The fields of Envoy's `embedded` configuration that the `written` one lacks.
fn fields<'a>(written: &Value, embedded: &'a Value) -> Vec<(&'static str, &'a Value)> {
    let missing = FIELDS.into_iter().filter(|field| written.get(field).is_none());
    missing.filter_map(|field| Some((field, embedded.get(field)?))).collect()
}

/// The changes that copy these fields into the `written` configuration.
pub(super) fn changes(written: &Value, embedded: &Value) -> Vec<Change> {
    let fields = fields(written, embedded).into_iter();
    fields.map(|(field, value)| Change::set(field, value.clone())).collect()
}

/// Notes each inherited field that has another value than `rules` alone would get.
/// Without `listener`, it looks at all filters.
pub(crate) fn note_inherited(
    source: &Source,
    rules: &Document,
    listener: Option<&str>,
    found: &mut Findings,
) {
    let envoy = &source.file().name;
    let gateway = Gateway::new(envoy, &source.yaml);
    let Ok(defaults) = rules.config() else { return };
    if gateway.is_dump {
        return;
    }

    let mut guards = gateway.guards();
    guards.retain(|guard| listener.is_none_or(|name| name == guard.manager.listener_name()));
    for guard in &guards {
        let config = guard.config();
        let embedded = guard.filter().our_rules();
        let (Some(config), Some(embedded)) = (config, embedded) else { continue };

        for (field, value) in fields(&rules.json(), &embedded) {
            if value.is_null() {
                continue;
            }
            let Some(advice) = advice(field, &config, &defaults, &gateway) else { continue };

            let name = &rules.name;
            let what = format!("{envoy} keeps `\"{field}\": {value}`, which {name} does not have");
            let instead = format!("copy that field into {name} if you want it. {advice}");
            found.push(Finding::new(Lint::FieldInherited, rules.places()(""), what, instead));
        }
    }
}

/// How to get rid of an inherited `field` of the embedded `config`. `defaults` is what `rules.json`
/// alone gives. `None` if the field makes no difference.
fn advice(
    field: &str,
    config: &Config,
    defaults: &Config,
    gateway: &Gateway<'_>,
) -> Option<String> {
    let migrate = |page| format!("Stored keys depend on it, so follow docs/{page} to change it");
    match field {
        "namespace" if config.namespace != defaults.namespace => {
            Some(migrate("changes.md#keep-the-old-keys"))
        }
        "secrets" if config.secrets != defaults.secrets => {
            Some(migrate("changes.md#rotate-the-secret-and-the-token"))
        }
        "previous_namespace" => {
            Some(format!("Once its keys have expired, {}", reset(field, &Value::Null)))
        }
        "limits" if !are_usual(&config.limits, defaults, gateway) => {
            Some(format!("Otherwise {}", reset(field, &json!({}))))
        }
        "state" => advice_on_state(config, defaults),
        _ => None,
    }
}

fn reset(field: &str, value: &Value) -> String {
    format!("write `\"{field}\": {value}` there, and apply the rules with `--config` again")
}

/// The advice for `state`, the connection to the server. It keeps the cluster and the token,
/// without which the filter would lose its server.
fn advice_on_state(config: &Config, defaults: &Config) -> Option<String> {
    let state = &config.state;
    let usual = &defaults.state;
    let has_usual_server = state.cluster == usual.cluster
        && (state.token_env.is_none() || state.token_env == usual.token_env);

    if state.timeout_ms == usual.timeout_ms && state.stream == usual.stream {
        let advice = "The filter reaches its server by it, so change it there only with the server";
        return (!has_usual_server).then(|| advice.to_owned());
    }

    let mut kept = json!({});
    if !has_usual_server {
        kept["cluster"] = json!(state.cluster);
        kept["token_env"] = json!(state.token_env);
        kept["token_optional"] = json!(state.token_optional);
    }
    Some(format!("Otherwise {}", reset("state", &kept)))
}

/// Whether these are the default limits, apart from a `listening_max` that `--into` has lowered.
///
/// That limit counts the calls that wait for a late response. `--into` lowers it to the smallest
/// *room* that a cluster's circuit breaker leaves for such calls.
fn are_usual(limits: &Limits, defaults: &Config, gateway: &Gateway<'_>) -> bool {
    let mut rooms = Vec::new();
    for guard in &gateway.guards() {
        let Some(Config { rules, .. }) = guard.config() else { continue };
        let config = &Config { rules, ..defaults.clone() };
        rooms.extend(listening_room(&Case { gateway, guard, config }));
    }

    let listening_max = limits.listening_max;
    let is_lowered = rooms.into_iter().min() == Some(listening_max.into());
    *limits == defaults.limits
        || is_lowered && *limits == Limits { listening_max, ..defaults.limits }
}
