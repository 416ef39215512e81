//! The uploads, excluded fields and `CloudEvents` in the dumps since 0.9.0. `recorder/filling_fingerprints.py` has
//! written them.

use std::collections::BTreeMap;

use anyhow::{Context as _, ensure};
use latchkey_tests::client::{Client, Request};
use serde::Deserialize;
use serde_json::Value;

use super::past::Past;
use crate::site::Site;

#[derive(Deserialize)]
struct Filling {
    rules: Vec<Value>,
    keys: BTreeMap<String, Key>,
}

#[derive(Deserialize)]
struct Key {
    request: FirstRequest,
    /// None for events. Only a delivery with the same secrets gets the body, and the stage's Envoy removes the API key.
    replayed_body: Option<String>,
    retries: Vec<Retry>,
}

#[derive(Deserialize)]
struct FirstRequest {
    path: String,
    headers: BTreeMap<String, String>,
    body: String,
}

#[derive(Debug, Deserialize)]
struct Retry {
    /// Texts in the path, the headers and the body of the first request, each with what the retry has instead.
    replace: BTreeMap<String, String>,
    /// `replay`, `runs`, or the code of a refusal.
    gets: String,
}

fn filling() -> Filling {
    serde_json::from_str(include_str!("../../../released/recorder/filling_fingerprints.json"))
        .unwrap()
}

pub(super) fn rules_for_fingerprints() -> Vec<Value> {
    filling().rules
}

impl Retry {
    fn changed(&self, text: &str) -> String {
        self.replace.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
    }

    async fn check(&self, site: &Site<'_>, key: &Key) -> anyhow::Result<()> {
        let first = &key.request;
        let mut request = Request::post(&self.changed(&first.path)).client(Client::Globex);
        for (header, value) in &first.headers {
            request = request.header(header, self.changed(value));
        }
        let request = request.header("host", "api.example").bytes(self.changed(&first.body));
        let response = request.send(site.stage.gateway()).await?;

        let has_its_body = key.replayed_body.as_ref().is_none_or(|body| response.body == *body);
        let is_right = match self.gets.as_str() {
            "replay" => response.is_replayed() && response.status == 201 && has_its_body,
            "runs" => !response.is_replayed() && response.problem().is_none(),
            code => response.problem().as_deref() == Some(code),
        };
        ensure!(is_right, "{self:?}: {response}");
        Ok(())
    }
}

impl Past {
    /// Call this once the gateway has reached the store.
    pub(super) async fn matches_its_fingerprints(&self, site: &Site<'_>) -> anyhow::Result<()> {
        let keys = filling().keys;
        let unchanged = Retry { replace: BTreeMap::new(), gets: "replay".to_owned() };
        for name in self.dump.about["fingerprints"].as_array().into_iter().flatten() {
            let name = name.as_str().unwrap();
            let key = keys.get(name).with_context(|| format!("the request of {name} is gone"))?;
            for retry in [&unchanged].into_iter().chain(&key.retries) {
                retry.check(site, key).await.with_context(|| name.to_owned())?;
            }
        }
        Ok(())
    }
}
