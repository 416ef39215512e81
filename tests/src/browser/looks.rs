//! Window sizes, colour schemes and screenshots.

use std::path::Path;

use anyhow::Context as _;
use data_encoding::BASE64;
use serde_json::json;

use super::Page;

/// A preferred colour scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scheme {
    /// Dark on light.
    Light,
    /// Light on dark.
    Dark,
}

// === impl Scheme ===

impl Scheme {
    /// Its name in CSS.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Light => "light",
            Self::Dark => "dark",
        }
    }
}

// === impl Page ===

impl Page {
    /// Sets the size of the window, in CSS pixels.
    ///
    /// # Errors
    /// When Chromium returns an error.
    pub async fn size(&self, width: u32, height: u32) -> anyhow::Result<()> {
        let size = json!({
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false,
        });
        self.session.call("Emulation.setDeviceMetricsOverride", size).await.map(drop)
    }

    /// Sets the user's preferences. Animations are always off: without a graphics card, one pulsing dot keeps
    /// a processor busy, and a screenshot could catch an animation halfway.
    ///
    /// # Errors
    /// When Chromium returns an error.
    pub async fn prefers(&self, scheme: Scheme) -> anyhow::Result<()> {
        let media = json!({ "features": [
            { "name": "prefers-color-scheme", "value": scheme.name() },
            { "name": "prefers-reduced-motion", "value": "reduce" },
        ] });
        self.session.call("Emulation.setEmulatedMedia", media).await.map(drop)
    }

    /// Writes a picture of the whole page to `path`, as PNG.
    ///
    /// # Errors
    /// When the screenshot fails, or the file is not writable.
    pub async fn screenshot(&self, path: &Path) -> anyhow::Result<()> {
        let metrics = self.session.call("Page.getLayoutMetrics", json!({})).await?;
        let size = &metrics["cssContentSize"];
        let clip = json!({
            "x": 0, "y": 0, "width": size["width"], "height": size["height"], "scale": 1,
        });
        self.capture(&clip, path).await
    }

    /// The same for the one element that `selector` finds.
    ///
    /// # Errors
    /// Also when the page has no such element.
    pub async fn screenshot_of(&self, selector: &str, path: &Path) -> anyhow::Result<()> {
        let clip = format!(
            "(({{x, y, width, height}}) => ({{x: x + scrollX, y: y + scrollY, width, height, scale: 1}}))\
             (document.querySelector({}).getBoundingClientRect())",
            json!(selector)
        );
        self.capture(&self.evaluate(&clip).await?, path).await
    }

    async fn capture(&self, clip: &serde_json::Value, path: &Path) -> anyhow::Result<()> {
        let params = json!({ "format": "png", "captureBeyondViewport": true, "clip": clip });
        let taken = self.session.call("Page.captureScreenshot", params).await?;
        let data = taken["data"].as_str().context("no picture")?;
        let data = BASE64.decode(data.as_bytes()).context("a picture that cannot be read")?;
        std::fs::write(path, data).with_context(|| format!("cannot write {}", path.display()))
    }
}
