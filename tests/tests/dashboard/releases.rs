//! Releases that a test needs as its history, made through the API.

use anyhow::ensure;
use latchkey_tests::scenario::Act;
use serde_json::json;

use super::stand::Visit;

impl Visit {
    /// Releases `keys` with one request. Each is named by its client and its name.
    pub(super) async fn release(
        &self,
        act: &Act<'_>,
        token: &str,
        keys: &[(&str, &str)],
        reason: &str,
    ) -> anyhow::Result<()> {
        let mut selected = Vec::new();
        for (client, name) in keys {
            let key = self.find(act, token, client, name).await?;
            let seen = json!({ "fence": key["fence"], "revision": key["revision"] });
            selected.push(json!({ "identity": key["identity"], "seen": seen }));
        }

        let body = json!({ "keys": selected, "reason": reason });
        let response = self.api(act, token, "/keys/release", Some(&body)).await?;
        let results = response["results"].as_array().into_iter().flatten();
        let released = results.filter(|result| result["outcome"] == "released").count();
        ensure!(released == keys.len(), "{response}");
        Ok(())
    }
}
