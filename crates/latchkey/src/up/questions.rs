//! Validates `latchkey up --ask RULE=URL`, which names where to ask whether a rule's request took
//! effect. Unlike a server, `up` knows the filter's rules, so it can reject a URL that would never
//! be called.

use anyhow::{Result, bail};
use latchkey_core::config::Config;
use latchkey_core::questions::AskedRules;
use latchkey_core::record::OnAmbiguous;

/// Fails if an address would never get a question. `deciding` are the values of `--ask`. `trials`
/// are those of `--ask-trial`, whose answers are only shown, and decide no key.
pub(super) fn check(deciding: &[String], trials: &[String], config: &Config) -> Result<()> {
    for (flag, values) in [("--ask", deciding), ("--ask-trial", trials)] {
        for value in values {
            // This only parses the value to find its rule. So it adds a trial like an --ask, for
            // which `decides` is true.
            let is_trial = false;
            let mut asked = AskedRules::default();
            // The server reports an invalid value.
            if asked.add(value, is_trial).is_err() {
                continue;
            }

            let name = value.split('=').next().unwrap_or_default();
            let is_named = |rule: &str| asked.decides(&config.namespace, rule);
            let Some(rule) = config.rules.iter().find(|rule| is_named(&rule.name)) else {
                let names: Vec<_> = config.rules.iter().map(|rule| rule.name.as_str()).collect();
                bail!(
                    "{flag} names `{name}`, which is not a rule. The rules are: {}",
                    names.join(", ")
                );
            };

            if flag == "--ask" && rule.terms.on_ambiguous != OnAmbiguous::Ask {
                bail!(
                    "--ask names `{name}`, but that rule does not ask. Set \
                     `\"on_ambiguous\": \"ask\"` in the rule and pass it with --config, or use \
                     --ask-trial"
                );
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_that_would_never_get_a_question_is_an_error() {
        let rules = br#"{ "rules": [
            { "name": "pay", "paths": ["/pay"], "client": { "fixed": "a" }, "on_ambiguous": "ask" },
            { "name": "refund", "paths": ["/refund"], "client": { "fixed": "a" } }
        ] }"#;
        let config = Config::from_json(rules).unwrap();
        let address = |name: &str| [format!("{name}=http://127.0.0.1:1/")];
        check(&address("pay"), &address("refund"), &config).unwrap();
        for (name, why) in
            [("pya", "pay, refund"), ("eu/pay", "not a rule"), ("refund", "does not ask")]
        {
            let error = check(&address(name), &[], &config).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }
}
