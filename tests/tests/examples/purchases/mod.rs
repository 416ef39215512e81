//! `latchkey check --requests`, with purchases that Chromium has recorded, and next to real Envoy.

use std::process::Command;

use latchkey_tests::tools::{Tools, fetched, output, program};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::recipes::{script, start_postgres_for};

/// A declined card, a good card and a second purchase.
struct Purchases(TempDir);

impl Purchases {
    fn record(mut recorder: Command, shop: &str) -> anyhow::Result<Self> {
        let folder = TempDir::new()?;
        recorder.env(
            "PYTHONPATH",
            std::env::join_paths([fetched(&["shops"])?, fetched(&["playwright"])?])?,
        );
        output(
            recorder
                .env("CHROMIUM", fetched(&["chromium"])?)
                .arg(shop)
                .arg(folder.path().join("purchase.har")),
        )?;
        Ok(Self(folder))
    }

    /// Checks `rule` with these `changes`. It must pass, or else fail with an error that has this `reason`.
    fn expect(&self, rule: &Value, changes: &Value, reason: Option<&str>) -> anyhow::Result<()> {
        let mut rule = rule.as_object().unwrap().clone();
        rule.extend(changes.as_object().unwrap().clone());
        rule.retain(|_, value| !value.is_null());
        std::fs::write(self.0.path().join("rules.json"), json!({"rules": [rule]}).to_string())?;
        let mut check = program(&Tools::find()?.latchkey);
        let checked = check
            .current_dir(&self.0)
            .args(["check", "rules.json", "--requests", "purchase.har"])
            .output()?;
        let text = String::from_utf8([checked.stdout, checked.stderr].concat())?;
        assert_eq!(checked.status.code(), Some(reason.is_some().into()), "{changes}: {text}");
        let mut errors = text.split("\n\n").filter(|finding| finding.starts_with("error["));
        assert!(
            reason.map_or(text.contains("3 guarded requests"), |reason| errors
                .any(|error| error.contains(reason))),
            "{changes}: {text}"
        );
        let mut check = program(&Tools::find()?.latchkey);
        let alone = check.current_dir(&self.0).args(["check", "rules.json"]).output()?.stdout;
        for warning in String::from_utf8(alone)?.lines().filter(|line| line.starts_with("warning["))
        {
            assert!(text.contains(warning), "{warning}: {text}");
        }
        assert!(!text.contains("4242424242"), "{text}");
        Ok(())
    }

    fn expect_mistakes_about_sessions(&self, rule: &Value) -> anyhow::Result<()> {
        self.expect(rule, &json!({"one_at_a_time": "cookie:PHPSESSID"}), Some("no session"))?;
        self.expect(
            rule,
            &json!({"cooldown_s": 600, "outcomes": null}),
            Some("which counts as succeeded"),
        )?;
        let once_per_session = json!({
            "one_at_a_time": null, "cooldown_s": null,
            "once_per": "cookie:sessionid", "key": {"required": false}, "client": {"fixed": "shop"}, "open_to_strangers": false,
        });
        self.expect(rule, &once_per_session, Some("A session in `once_per`"))
    }
}

#[tokio::test]
async fn oscars_purchases_pass_the_right_rule_and_fail_each_mistake() -> anyhow::Result<()> {
    let mut recorder = script("../purchases/record.py")?;
    let _postgres = start_postgres_for(&mut recorder).await;
    let purchases = Purchases::record(recorder, "oscar")?;
    let rule = json!({"paths": ["/checkout/preview/"], "one_at_a_time": "cookie:sessionid", "cooldown_s": 0, "outcomes": {"declined": [200]}});
    purchases.expect(&rule, &json!({"outcomes": null}), None)?;
    purchases.expect(&rule, &json!({"match": {"methods": ["PUT"]}}), Some("another method"))?;
    purchases.expect_mistakes_about_sessions(&rule)
}

#[test]
fn purchases_by_get_pass_the_right_rule_and_fail_each_mistake() -> anyhow::Result<()> {
    let purchases = Purchases::record(script("../purchases/record.py")?, "get")?;
    let when = json!({"query:route": "checkout/confirm"});
    let rule = json!({
        "paths": ["/index.php"], "match": {"methods": ["GET"], "when": when}, "one_at_a_time": "cookie:sessionid",
        "cooldown_s": 600, "outcomes": {"declined": [{"body:error": {"present": true}}]},
    });
    purchases.expect(&rule, &json!({}), None)?;
    purchases.expect(&rule, &json!({"match": {"when": when}}), Some("another method"))?;
    purchases.expect(&rule, &json!({"one_at_a_time": "cookie:visit"}), Some("keeps changing"))?;
    purchases.expect_mistakes_about_sessions(&rule)
}

#[test]
fn a_rule_fails_if_it_needs_an_operation_name_that_is_not_sent() -> anyhow::Result<()> {
    let purchases = Purchases::record(script("../purchases/record.py")?, "graphql")?;
    let rule = json!({
        "paths": ["/graphql"], "match": {"when": {"body:query": {"contains": "checkoutComplete"}}},
        "once_per": "body:variables.checkoutId", "key": {"required": false}, "client": {"fixed": "shop"}, "open_to_strangers": false,
        "outcomes": {"declined": [{"body:data.checkoutComplete.status": "DECLINED"}]},
    });
    purchases.expect(&rule, &json!({}), None)?;
    purchases.expect(
        &rule,
        &json!({"match": {"when": {"body:operationName": "Pay"}}}),
        Some("has no `body:operationName`"),
    )?;
    purchases.expect(&rule, &json!({"outcomes": null}), Some("which counts as succeeded"))
}

#[test]
fn real_envoy_gives_each_result_that_the_command_has_foretold() -> anyhow::Result<()> {
    output(&mut script("../purchases/foretold.py")?).map(drop)
}
