//! Finds elements on a page.

use serde_json::{Value, json};

use super::Page;

/// How to find an element.
#[derive(Clone, Copy, Debug)]
pub(super) enum Element<'a> {
    /// The first visible match of a selector.
    Css(&'a str),
    /// The first visible match of a selector with exactly this text.
    Named(&'a str, &'a str),
}

/// Where to click an element, or why it cannot be clicked. The page may move before the click
/// arrives, so a click that would hit something else is stopped and counted as missed.
const AIM: &str = "(element => {
    if (!element) return 'it is not there';
    if (element.disabled) return 'it is disabled';
    element.scrollIntoView({ block: 'center', inline: 'center', behavior: 'instant' });
    // The middle of a link that wraps may lie next to its text.
    const box = element.getClientRects()[0] ?? element.getBoundingClientRect();
    const [x, y] = [box.left + box.width / 2, box.top + box.height / 2];
    const hit = document.elementFromPoint(x, y);
    if (!hit) return 'it is outside the window';
    // A click on an element's label is a click on the element.
    const own = hit => [element, ...(element.labels ?? [])].some(it => it.contains(hit));
    if (!own(hit)) return 'it is covered by ' + hit.outerHTML.slice(0, 200);
    window.latchkeyAim?.abort();
    const aim = window.latchkeyAim = new AbortController();
    const guard = event => {
        if (!aim.missed && own(event.target)) {
            aim.press = event;
            return aim.abort();
        }
        aim.missed = true;
        event.preventDefault();
        event.stopImmediatePropagation();
    };
    for (const kind of ['pointerdown', 'mousedown', 'pointerup', 'mouseup', 'click'])
        addEventListener(kind, guard, { capture: true, signal: aim.signal });
    return { x, y };
})";

/// Whether the last press missed the element.
pub(super) const MISSED: &str = "!!window.latchkeyAim?.missed";

/// Sends the release of the mouse to the element that got its press, even if the page moves between
/// the two.
pub(super) const HOLD: &str = "(press => {
    if (press?.target?.isConnected) press.target.setPointerCapture(press.pointerId);
})(window.latchkeyAim?.press)";

/// Whether an element can be seen.
const IS_SEEN: &str = "(it => it.checkVisibility({ visibilityProperty: true }) \
                       && it.getClientRects().length > 0)";

// === impl Element ===

impl Element<'_> {
    /// An expression that finds it.
    pub(super) fn expression(self) -> String {
        let (selector, test) = match self {
            Self::Css(selector) => (selector, String::from("true")),
            Self::Named(selector, text) => {
                (selector, format!("it.innerText.trim() === {}", json!(text)))
            }
        };
        let selector = json!(selector);
        format!("[...document.querySelectorAll({selector})].find(it => {IS_SEEN}(it) && {test})")
    }
}

impl std::fmt::Display for Element<'_> {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Css(selector) => write!(formatter, "`{selector}`"),
            Self::Named(selector, text) => write!(formatter, "`{selector}` that says {text:?}"),
        }
    }
}

// === impl Page ===

impl Page {
    /// Waits until an element can be clicked, and returns where.
    pub(super) async fn aim(&self, element: Element<'_>) -> anyhow::Result<(f64, f64)> {
        let look = format!("{AIM}({})", element.expression());
        let mut why = String::new();
        let seen = crate::wait::until("it can be clicked", async || {
            let point = self.evaluate(&look).await?;
            if let Value::String(reason) = &point {
                reason.clone_into(&mut why);
            }
            Ok(point["x"].as_f64().zip(point["y"].as_f64()))
        });
        match seen.await {
            Ok(point) => Ok(point),
            Err(error) => Err(self.explain(error.context(format!("{element}: {why}"))).await),
        }
    }

    /// Waits until a selector has a visible match.
    ///
    /// # Errors
    /// When it does not in time.
    pub async fn sees(&self, selector: &str) -> anyhow::Result<()> {
        self.seen(Element::Css(selector)).await
    }

    /// Waits until a selector has a match with exactly this `text`.
    ///
    /// # Errors
    /// When there is none in time.
    pub async fn sees_named(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        self.seen(Element::Named(selector, text)).await
    }

    /// Waits until the first match of a selector has `part` in its text.
    ///
    /// # Errors
    /// When it does not in time.
    pub async fn sees_text(&self, selector: &str, part: &str) -> anyhow::Result<()> {
        let look = format!(
            "document.querySelector({})?.innerText.includes({})",
            json!(selector),
            json!(part)
        );
        self.until(&format!("`{selector}` says {part:?}"), &look).await.map(drop)
    }

    async fn seen(&self, element: Element<'_>) -> anyhow::Result<()> {
        let look = format!("!!({})", element.expression());
        self.until(&format!("{element} can be seen"), &look).await.map(drop)
    }

    /// How many elements a selector finds.
    ///
    /// # Errors
    /// When the page is going away.
    pub async fn count(&self, selector: &str) -> anyhow::Result<u64> {
        let count = format!("document.querySelectorAll({}).length", json!(selector));
        Ok(self.evaluate(&count).await?.as_u64().unwrap_or_default())
    }
}
