//! The sessions, conditions and masked credentials in the dumps since 0.6.0. `recorder/filling_shop.py` has
//! written them.

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request, Response};
use serde_json::Value;

use super::orders::Expected::{self, Refused, Replay, Runs};
use super::past::Past;
use super::send_until_answered;
use crate::site::Site;

const SESSIONS: [(&str, Expected); 2] =
    [("ended", Runs), ("unseen", Refused("idempotency-request-in-progress"))];

const MAY_HAVE_PAID: Expected = Refused("idempotency-may-have-paid");

/// Since 0.7.0: the path and the name of each session under a rule with `cooldown_s`.
const COOLDOWNS: [(&str, &str, Expected); 8] = [
    ("/cooldown", "cooldown-paid", MAY_HAVE_PAID),
    ("/cooldown", "cooldown-failed", MAY_HAVE_PAID),
    ("/cooldown", "cooldown-unseen", MAY_HAVE_PAID),
    ("/cooldown", "cooldown-declined", Runs),
    ("/brief", "cooldown-over", Runs),
    ("/guests", "first-guest", MAY_HAVE_PAID),
    ("/guests", "second-guest", MAY_HAVE_PAID),
    ("/guests", "new-guest", Runs),
];

/// The `result` in each key's response of 200, and the headline that the rule's conditions have given it.
const KEYS: [(&str, &str); 4] = [
    ("paid", "succeeded"),
    ("waiting", "pending"),
    ("refused", "declined"),
    ("unlisted", "unknown"),
];

pub(super) fn rules_for_the_shop() -> Vec<Value> {
    serde_json::from_str(include_str!("../../../released/recorder/filling_shop.json")).unwrap()
}

impl Past {
    pub(super) fn has_a_shop(&self) -> bool {
        self.dump.about.get("credential").is_some()
    }

    pub(super) async fn keeps_its_shop(&self, site: &Site<'_>) -> anyhow::Result<()> {
        for (name, expected) in SESSIONS {
            expected.check(&self.shop(site, "/cart", name).await?).context(name)?;
        }
        if self.dump.about["has_cooldowns"] == true {
            for (path, name, expected) in COOLDOWNS {
                expected.check(&self.shop(site, path, name).await?).context(name)?;
            }
        }
        for (name, headline) in KEYS {
            let key = self.latchkey(site, &format!("keys show shop-{name}"))?;
            let is_masked =
                |field: &str| key[field].as_str().is_some_and(|it| it.starts_with("hidden-"));
            ensure!(
                key["headline"] == headline && is_masked("client") && is_masked("label"),
                "{key}"
            );
            Replay(200).check(&self.shop(site, "/graphql", name).await?).context(name)?;
        }
        Ok(())
    }

    async fn shop(&self, site: &Site<'_>, path: &str, name: &str) -> anyhow::Result<Response> {
        let secret = format!("{}-{name}", self.text("credential"));
        let token =
            if path == "/guests" { "JWT guest".to_owned() } else { format!("Bearer {secret}") };
        let request = Request::post(path)
            .client(Client::Globex)
            .key(&format!("shop-{name}"))
            .header("authorization", token)
            .header("cookie", format!("session={secret}"));
        send_until_answered(site, request.bytes(r#"{"action": "pay"}"#)).await
    }
}
