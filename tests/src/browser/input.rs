//! The mouse and the keyboard.

use anyhow::Context as _;
use serde_json::json;

use super::Page;
use super::element::{Element, HOLD, MISSED};

/// The bit of the shift key.
const SHIFT: u32 = 8;

/// A key: its name, its position, its legacy code, and its text.
struct Key<'a> {
    key: &'a str,
    code: String,
    number: u32,
    text: Option<&'a str>,
    modifiers: u32,
}

// === impl Page ===

impl Page {
    /// Clicks the first visible match of a selector, as soon as possible.
    ///
    /// # Errors
    /// When it cannot in time.
    pub async fn click(&self, selector: &str) -> anyhow::Result<()> {
        self.click_on(Element::Css(selector), 0.0).await
    }

    /// The same for a match with exactly this `text`.
    ///
    /// # Errors
    /// As [`Self::click`].
    pub async fn click_named(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        self.click_on(Element::Named(selector, text), 0.0).await
    }

    /// Drags the mouse from the middle of an element by so many CSS pixels to the right.
    ///
    /// # Errors
    /// As [`Self::click`].
    pub async fn drag(&self, selector: &str, by: f64) -> anyhow::Result<()> {
        self.click_on(Element::Css(selector), by).await
    }

    /// Clicks whatever is at this point of the window.
    ///
    /// # Errors
    /// When Chromium returns an error.
    pub async fn click_at(&self, x: f64, y: f64) -> anyhow::Result<()> {
        self.mouse("mousePressed", "left", (x, y)).await?;
        self.mouse("mouseReleased", "left", (x, y)).await
    }

    /// A double click, between whose clicks the page has time until the expression `ready` is true.
    ///
    /// # Errors
    /// As [`Self::click`].
    pub async fn double_click(&self, selector: &str, ready: &str) -> anyhow::Result<()> {
        let (x, y) = self.aim(Element::Css(selector)).await?;
        self.click(selector).await?;
        self.until("the page is ready for the second click", ready).await?;
        for kind in ["mousePressed", "mouseReleased"] {
            let event = json!({ "type": kind, "x": x, "y": y, "button": "left", "clickCount": 2 });
            self.session.call("Input.dispatchMouseEvent", event).await?;
        }
        Ok(())
    }

    async fn click_on(&self, element: Element<'_>, drag: f64) -> anyhow::Result<()> {
        loop {
            let (x, y) = self.aim(element).await?;
            self.mouse("mouseMoved", "none", (x, y)).await?;
            self.mouse("mousePressed", "left", (x, y)).await?;
            let missed = self.evaluate(MISSED).await? == true;
            if drag == 0.0 {
                self.evaluate(HOLD).await?;
            } else if !missed {
                self.mouse("mouseMoved", "left", (x + drag, y)).await?;
            }
            self.mouse("mouseReleased", "left", (x + drag, y)).await?;
            if !missed {
                return Ok(());
            }
        }
    }

    async fn mouse(&self, kind: &str, button: &str, (x, y): (f64, f64)) -> anyhow::Result<()> {
        let count = u8::from(button == "left");
        let event = json!({ "type": kind, "x": x, "y": y, "button": button, "clickCount": count });
        self.session.call("Input.dispatchMouseEvent", event).await.map(drop)
    }

    /// Turns the mouse's wheel over the middle of the window, by so many CSS pixels.
    ///
    /// # Errors
    /// When Chromium returns an error.
    pub async fn scroll(&self, by: i32) -> anyhow::Result<()> {
        let middle = self.evaluate("[innerWidth / 2, innerHeight / 2]").await?;
        let event = json!({
            "type": "mouseWheel", "x": middle[0], "y": middle[1], "deltaX": 0, "deltaY": by,
        });
        self.session.call("Input.dispatchMouseEvent", event).await.map(drop)
    }

    /// Presses and releases a key: a character, or a key's name in JavaScript.
    ///
    /// # Errors
    /// When the key is unknown.
    pub async fn press(&self, name: &str) -> anyhow::Result<()> {
        let Key { key, code, number, text, modifiers } = key(name)?;
        for kind in ["keyDown", "keyUp"] {
            let mut event = json!({
                "type": kind, "key": key, "code": code, "windowsVirtualKeyCode": number,
                "modifiers": modifiers,
            });
            if let (Some(text), "keyDown") = (text, kind) {
                event["text"] = json!(text);
            }
            self.session.call("Input.dispatchKeyEvent", event).await?;
        }
        Ok(())
    }

    /// Writes `text` where the cursor is.
    ///
    /// # Errors
    /// When Chromium returns an error.
    pub async fn write(&self, text: &str) -> anyhow::Result<()> {
        self.session.call("Input.insertText", json!({ "text": text })).await.map(drop)
    }

    /// Clicks a field, and replaces its content with `text`.
    ///
    /// # Errors
    /// When it cannot be clicked.
    pub async fn fill(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        self.click(selector).await?;
        self.evaluate("document.activeElement.select()").await?;
        self.write(text).await
    }

    /// Selects the option with this value.
    ///
    /// # Errors
    /// When the list or the value does not exist.
    pub async fn choose(&self, selector: &str, value: &str) -> anyhow::Result<()> {
        self.sees(selector).await?;
        // A list opens outside of the page, where the tests' events do not reach it.
        let choose = format!(
            "(list => {{
                if (![...list.options].some(it => it.value === {value})) return false;
                list.value = {value};
                list.dispatchEvent(new Event('input', {{ bubbles: true }}));
                list.dispatchEvent(new Event('change', {{ bubbles: true }}));
                return true;
            }})({})",
            Element::Css(selector).expression(),
            value = json!(value),
        );
        let chosen = self.evaluate(&choose).await?;
        anyhow::ensure!(chosen == true, "{selector} has no {value}");
        Ok(())
    }
}

fn key(name: &str) -> anyhow::Result<Key<'_>> {
    let named = |number, text| Key { key: name, code: name.to_owned(), number, text, modifiers: 0 };
    Ok(match name {
        "Enter" => named(13, Some("\r")),
        "Escape" => named(27, None),
        "Tab" => named(9, None),
        " " => Key { code: "Space".to_owned(), ..named(32, Some(" ")) },
        "/" => Key { code: "Slash".to_owned(), ..named(191, Some("/")) },
        "?" => Key { code: "Slash".to_owned(), modifiers: SHIFT, ..named(191, Some("?")) },
        _ => {
            let mut characters = name.chars();
            let is_known = |key: &char| key.is_ascii_lowercase() || key.is_ascii_digit();
            let key = characters.next().filter(is_known).filter(|_| characters.next().is_none());
            let key = key.with_context(|| format!("unknown key {name:?}"))?.to_ascii_uppercase();
            let kind = if key.is_ascii_digit() { "Digit" } else { "Key" };
            Key { code: format!("{kind}{key}"), ..named(u32::from(key), Some(name)) }
        }
    })
}
