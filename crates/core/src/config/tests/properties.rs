//! Any input is either accepted, or rejected with the path of the error.

use std::time::Duration;

use proptest::prelude::*;
use serde_json::{Value, json};

use super::{documented, read};
use crate::config::Config;

/// Generates arbitrary JSON that includes field names and string values from real configurations.
fn any_json() -> impl Strategy<Value = Value> {
    let text = prop_oneof![
        Just("off".to_owned()),
        Just("POST".to_owned()),
        Just("/payments".to_owned()),
        Just("attached".to_owned()),
        Just("/(".to_owned()),
        Just("*.".to_owned()),
        ".{0,12}",
    ];
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        (0u32..1000).prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        text.prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let name = prop_oneof![
            Just("rules".to_owned()),
            Just("match".to_owned()),
            Just("secrets".to_owned()),
            Just("wait".to_owned()),
            "[a-z_]{0,8}",
        ];
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            proptest::collection::vec((name, inner), 0..4)
                .prop_map(|pairs| Value::Object(pairs.into_iter().collect())),
        ]
    })
}

/// Collects the JSON pointers of `value` and of everything nested in it.
fn pointers(value: &Value, pointer: &str, out: &mut Vec<String>) {
    out.push(pointer.to_owned());
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                pointers(value, &format!("{pointer}/{name}"), out);
            }
        }
        Value::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                pointers(item, &format!("{pointer}/{at}"), out);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Checks that each error for `config` has a path and a reason.
fn check(config: &Value) -> Result<(), TestCaseError> {
    if let Err(error) = Config::from_json(config.to_string().as_bytes()) {
        let is_complete =
            |it: &crate::config::ConfigError| !it.path.is_empty() && !it.reason.is_empty();
        prop_assert!(error.iter().count() > 0 && error.iter().all(is_complete), "{error:?}");
    }
    Ok(())
}

proptest! {
    #[test]
    fn random_bytes_are_rejected_as_a_configuration_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
        prop_assert!(Config::from_json(&bytes).is_err());
    }

    #[test]
    fn any_json_is_a_valid_configuration_or_gets_errors_with_path_and_reason(value in any_json()) {
        check(&value)?;
    }

    #[test]
    fn replacing_or_removing_any_configuration_field_is_accepted_or_gives_a_complete_error(
        part in any::<proptest::sample::Index>(),
        value in any_json(),
        remove in any::<bool>(),
    ) {
        let mut config = documented();
        let mut all = Vec::new();
        pointers(&config, "", &mut all);
        let pointer = &all[part.index(all.len())];
        match (remove, pointer.rsplit_once('/')) {
            (true, Some((parent, name))) => {
                match config.pointer_mut(parent).unwrap() {
                    Value::Object(object) => drop(object.remove(name)),
                    Value::Array(items) => drop(items.remove(name.parse().unwrap())),
                    Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                        panic!("{parent} has no parts")
                    }
                }
            }
            (_, _) => *config.pointer_mut(pointer).unwrap() = value,
        }
        check(&config)?;
    }

    /// Detects a missing range check, which would let an Envoy worker run with an unbounded lease or timeout.
    #[test]
    fn an_accepted_configuration_has_a_lease_between_six_server_timeouts_and_the_ttl(lease_ms: u64, ttl_s: u64, timeout_ms: u32) {
        let mut config = documented();
        config["rules"][0]["lease_ms"] = json!(lease_ms);
        config["rules"][0]["ttl_s"] = json!(ttl_s);
        config["state"]["timeout_ms"] = json!(timeout_ms);
        if let Ok(config) = read(&config) {
            let terms = config.rules[0].terms;
            prop_assert!(terms.lease <= terms.ttl && terms.ttl <= terms.held_ttl);
            prop_assert!(terms.lease >= Duration::from_micros(u64::from(config.state.timeout_ms) * 6_000));
        }
    }
}
