//! One page.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::connection::Session;
use super::events::{Complaint, Events, Response};
use super::looks::Scheme;
use crate::wait;

/// How much of a page's text a failure shows.
const TEXT_CHARS_SHOWN: usize = 4_000;

/// A page.
pub struct Page {
    pub(super) session: Session,
    events: Arc<Mutex<Events>>,
}

// === impl Page ===

impl Page {
    pub(super) async fn new(session: Session) -> anyhow::Result<Self> {
        let events = Arc::default();
        session.subscribe(&events);
        for domain in ["Page", "Runtime", "Log", "Network"] {
            session.call(&format!("{domain}.enable"), json!({})).await?;
        }
        // Each page must behave as if it had the focus.
        session.call("Emulation.setFocusEmulationEnabled", json!({ "enabled": true })).await?;
        // Without scrollbars, a picture is as wide as the window.
        session.call("Emulation.setScrollbarsHidden", json!({ "hidden": true })).await?;
        let page = Self { session, events };
        page.size(1280, 800).await?;
        page.prefers(Scheme::Light).await?;
        Ok(page)
    }

    /// Goes to `url`, as if it had been written into the address bar.
    ///
    /// # Errors
    /// When nothing is loaded from there.
    pub async fn goto(&self, url: &str) -> anyhow::Result<()> {
        let before = self.loads();
        let gone = self.session.call("Page.navigate", json!({ "url": url })).await?;
        if let Some(error) = gone["errorText"].as_str() {
            bail!("{url} cannot be loaded: {error}");
        }
        self.loaded(before).await.with_context(|| format!("at {url}"))
    }

    /// Loads it again.
    ///
    /// # Errors
    /// When nothing is loaded.
    pub async fn reload(&self) -> anyhow::Result<()> {
        let before = self.loads();
        self.session.call("Page.reload", json!({})).await?;
        self.loaded(before).await
    }

    fn loads(&self) -> usize {
        self.events.lock().loads
    }

    async fn loaded(&self, before: usize) -> anyhow::Result<()> {
        wait::until("the page is loaded", async || Ok((self.loads() > before).then_some(()))).await
    }

    /// The value of an expression, awaited if it is a promise.
    ///
    /// # Errors
    /// When it throws, or the page goes away meanwhile.
    pub async fn evaluate(&self, expression: &str) -> anyhow::Result<Value> {
        let params = json!({
            "expression": expression, "awaitPromise": true, "returnByValue": true,
        });
        let mut response = self.session.call("Runtime.evaluate", params).await?;
        if !response["exceptionDetails"].is_null() {
            bail!(
                "{expression} threw {}",
                response["exceptionDetails"]["exception"]["description"]
            );
        }
        Ok(response["result"]["value"].take())
    }

    /// Waits until an expression is truthy, and returns its value.
    ///
    /// # Errors
    /// After a timeout, with the page's text and console.
    pub async fn until(&self, what: &str, expression: &str) -> anyhow::Result<Value> {
        let seen = wait::until(what, async || {
            let value = self.evaluate(expression).await?;
            Ok(is_true(&value).then_some(value))
        });
        match seen.await {
            Ok(value) => Ok(value),
            Err(error) => Err(self.explain(error.context(expression.to_owned())).await),
        }
    }

    /// Adds the page's text and console to `error`.
    pub async fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let shown = "location.href + '\\n' + document.body.innerText";
        let shown = match self.evaluate(shown).await {
            Ok(shown) => shown.as_str().unwrap_or_default().to_owned(),
            Err(error) => format!("nothing ({error:#})"),
        };
        let shown: String = shown.chars().take(TEXT_CHARS_SHOWN).collect();
        let complaints = self.events.lock().complaints.clone();
        error.context(format!("--- the page shows\n{shown}\n--- and said\n{complaints:#?}\n---"))
    }

    /// The text that an element shows.
    ///
    /// # Errors
    /// When there is none.
    pub async fn text(&self, selector: &str) -> anyhow::Result<String> {
        let text = format!("document.querySelector({})?.innerText", json!(selector));
        let text = self.evaluate(&text).await?.as_str().map(str::to_owned);
        match text {
            Some(text) => Ok(text),
            None => Err(self.explain(anyhow::anyhow!("there is no {selector}")).await),
        }
    }

    /// The address.
    ///
    /// # Errors
    /// When the page is going away.
    pub async fn address(&self) -> anyhow::Result<String> {
        let address = self.evaluate("location.href").await?;
        Ok(address.as_str().unwrap_or_default().to_owned())
    }

    /// Errors and warnings, except for failed requests. Those are in [`Self::responses`].
    #[must_use]
    pub fn complaints(&self) -> Vec<Complaint> {
        let events = self.events.lock();
        events.complaints.iter().filter(|it| it.source != "network").cloned().collect()
    }

    /// The address of every request.
    #[must_use]
    pub fn requests(&self) -> Vec<String> {
        self.events.lock().requests.clone()
    }

    /// Every response.
    #[must_use]
    pub fn responses(&self) -> Vec<Response> {
        self.events.lock().responses.clone()
    }
}

/// Whether JavaScript treats the value as true.
fn is_true(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(_) | Value::Object(_) => true,
    }
}
