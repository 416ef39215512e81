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
        let request = Request::post(path)
            .client(Client::Globex)
            .key(&format!("shop-{name}"))
            .header("authorization", format!("Bearer {secret}"))
            .header("cookie", format!("session={secret}"));
        send_until_answered(site, request.bytes(r#"{"action": "pay"}"#)).await
    }
}
