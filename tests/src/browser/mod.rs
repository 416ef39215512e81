//! Controls Chromium with real mouse and key events, and reads a page's content, console and requests.
//!
//! It uses the protocol of the developer tools. Each test borrows a browser from a pool, and each page
//! has its own cookies and storage.
//!
//! `chromiumoxide` would compile bindings for the whole protocol, of which the tests use a small part.

mod chromium;
mod connection;
mod element;
mod events;
mod input;
mod looks;
mod page;

use anyhow::Context as _;
use serde_json::json;

pub use events::{Complaint, Response};
pub use looks::Scheme;
pub use page::Page;

use crate::wait::until;
use chromium::Chromium;
use connection::Connection;

/// A test's Chromium. Dropping it closes all its pages.
pub struct Browser {
    /// Not part of the pool, because it ends with the test's runtime.
    connection: Connection,
    /// `None` only while it is dropped.
    chromium: Option<Chromium>,
}

// === impl Browser ===

impl Browser {
    /// Takes a Chromium that no other test uses.
    ///
    /// # Errors
    /// When Chromium is missing, does not start, or keeps the pages of its last test.
    pub async fn start() -> anyhow::Result<Self> {
        let chromium = Chromium::take().await?;
        let Chromium { address, process, .. } = &chromium;
        let connection = Connection::open(address)
            .await
            .with_context(|| format!("no developer tools at {address}:\n{}", process.log_end()))?;
        let session = connection.session(None);
        until("Chromium has closed the last test's pages", async || {
            let open = session.call("Target.getBrowserContexts", json!({})).await?;
            Ok((open["browserContextIds"] == json!([])).then_some(()))
        })
        .await
        .with_context(|| process.log_end())?;
        Ok(Self { connection, chromium: Some(chromium) })
    }

    /// An empty page with fresh cookies and storage. It saves no downloads.
    ///
    /// # Errors
    /// When Chromium cannot open one.
    pub async fn page(&self) -> anyhow::Result<Page> {
        let browser = self.connection.session(None);
        // Chromium closes the context's pages when the connection closes.
        let made = browser
            .call("Target.createBrowserContext", json!({ "disposeOnDetach": true }))
            .await
            .with_context(|| format!("no context in Chromium:\n{}", self.log_end()))?;
        let context = &made["browserContextId"];
        // All contexts would share the user's folder for downloads.
        let downloads = json!({ "behavior": "deny", "browserContextId": context });
        browser.call("Browser.setDownloadBehavior", downloads).await?;
        self.page_in(context).await
    }

    /// Another tab with the cookies, the storage and the connections of `page`.
    ///
    /// # Errors
    /// When Chromium cannot open one.
    pub async fn tab(&self, page: &Page) -> anyhow::Result<Page> {
        let target = page.session.call("Target.getTargetInfo", json!({})).await?;
        self.page_in(&target["targetInfo"]["browserContextId"]).await
    }

    async fn page_in(&self, context: &serde_json::Value) -> anyhow::Result<Page> {
        let made = async {
            let browser = self.connection.session(None);
            let target = json!({ "url": "about:blank", "browserContextId": context });
            let target = browser.call("Target.createTarget", target).await?;
            let attach = json!({ "targetId": target["targetId"], "flatten": true });
            let attached = browser.call("Target.attachToTarget", attach).await?;
            let session = attached["sessionId"].as_str().context("no session")?.to_owned();
            Page::new(self.connection.session(Some(session))).await
        };
        made.await.with_context(|| format!("no page in Chromium:\n{}", self.log_end()))
    }

    fn log_end(&self) -> String {
        self.chromium.as_ref().map(|chromium| chromium.process.log_end()).unwrap_or_default()
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        self.connection.close();
        if let Some(chromium) = self.chromium.take() {
            chromium.give_back();
        }
    }
}
