//! Small wrappers around the browser's API.

use latchkey_api::time::StoreTime;
use leptos::prelude::*;
use wasm_bindgen::{JsCast as _, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{Blob, Element, HtmlElement, Storage, Url, VisibilityState};

use crate::logic::route::{Location, Route};

/// Under this name the browser remembers the colour scheme.
const SCHEME: &str = "latchkey-scheme";

/// The base path, as the server has written it into the page.
pub(crate) fn base() -> String {
    meta("meta[name=latchkey-base]")
}

/// The storage of this tab, unless the browser denies it.
pub(crate) fn session_storage() -> Option<Storage> {
    window().session_storage().ok().flatten()
}

/// Whether users can sign in with SSO.
pub(crate) fn has_sso() -> bool {
    meta("meta[name=latchkey-sso]") == "yes"
}

/// Whether this build of the server has the manual.
pub(crate) fn has_manual() -> bool {
    meta("meta[name=latchkey-manual]") == "yes"
}

fn meta(selector: &str) -> String {
    let meta = document().query_selector(selector).ok().flatten();
    meta.and_then(|meta| meta.get_attribute("content")).unwrap_or_default()
}

/// The page's origin and base path.
pub(crate) fn root() -> String {
    format!("{}{}", window().location().origin().unwrap_or_default(), base())
}

/// The browser's current address.
pub(crate) fn location() -> Location {
    let location = window().location();
    let path = location.pathname().unwrap_or_default();
    Location { route: Route::at(&base(), &path), query: location.search().unwrap_or_default() }
}

fn date(at_s: f64) -> js_sys::Date {
    js_sys::Date::new(&(at_s * 1e3).into())
}

/// A time in UTC as the browser's local time, both in s since 1970.
pub(crate) fn to_local(at_s: u64) -> u64 {
    let behind_min = date(at_s as f64).get_timezone_offset() as i64;
    at_s.saturating_add_signed(-60 * behind_min)
}

/// A time in UTC as machines read it: `2025-12-31T23:59:59.007Z`.
pub(crate) fn iso(at: StoreTime) -> String {
    date(at.0 as f64 / 1e6).to_iso_string().into()
}

/// A time in the browser's zone, in the format of a `datetime-local` field: `2025-12-31T23:59:59`.
pub(crate) fn local_time(at: StoreTime) -> String {
    iso(StoreTime::from_unix_s(to_local(at.unix_s()))).get(..19).unwrap_or_default().to_owned()
}

/// The time in `text`. Without a zone, it is in the browser's.
pub(crate) fn parse_time(text: &str) -> Option<StoreTime> {
    let at_ms = js_sys::Date::parse(text);
    (at_ms >= 0.0).then_some(StoreTime((at_ms * 1e3) as u64))
}

/// The name of the browser's time zone, such as `Europe/Berlin`.
pub(crate) fn time_zone() -> String {
    let format = js_sys::Intl::DateTimeFormat::new(&js_sys::Array::new(), &js_sys::Object::new());
    let zone = js_sys::Reflect::get(&format.resolved_options(), &"timeZone".into());
    zone.ok().and_then(|zone| zone.as_string()).unwrap_or_else(|| "local time".to_owned())
}

/// Lets the browser download `text` as a file.
pub(crate) fn save_file(name: &str, text: &str) {
    // These calls fail only for invalid arguments, or if the window is gone.
    let _ = click_download_link(name, text);
}

fn click_download_link(name: &str, text: &str) -> Result<(), JsValue> {
    let content = Blob::new_with_str_sequence(&js_sys::Array::of1(&text.into()))?;
    let address = Url::create_object_url_with_blob(&content)?;

    let link = document().create_element("a")?;
    link.set_attribute("href", &address)?;
    link.set_attribute("download", name)?;
    link.unchecked_into::<HtmlElement>().click();

    // The click has already resolved the object URL, so the download no longer needs it.
    Url::revoke_object_url(&address)
}

/// The browser's time, in ms since the Unix epoch.
pub(crate) fn now_ms() -> u64 {
    js_sys::Date::now() as u64
}

/// Waits.
pub(crate) async fn sleep(ms: i32) {
    let promise = js_sys::Promise::new(&mut |resolve, _| {
        // It fails only if the window is gone.
        let _ = window().set_timeout_with_callback_and_timeout_and_arguments_0(&resolve, ms);
    });
    let _ = JsFuture::from(promise).await;
}

/// Whether the page is hidden.
pub(crate) fn is_hidden() -> bool {
    document().visibility_state() == VisibilityState::Hidden
}

/// Takes away what was shown while the dashboard was loading.
pub(crate) fn remove_skeleton() {
    if let Some(skeleton) = document().get_element_by_id("skeleton") {
        skeleton.remove();
    }
}

/// Puts the focus on the element with this id.
pub(crate) fn focus(id: &str) {
    if let Some(element) = document().get_element_by_id(id) {
        focus_on(element);
    }
}

/// Puts the focus on `element`, which scrolls it into view.
pub(crate) fn focus_on(element: Element) {
    if let Ok(element) = element.dyn_into::<HtmlElement>() {
        // An element that takes no focus leaves it where it is.
        let _ = element.focus();
    }
}

/// Puts the focus on the current row, or else on the page's heading.
pub(crate) fn focus_page() {
    let row = document().query_selector("tr[aria-current=true] .key-link").ok().flatten();
    match row {
        Some(link) => focus_on(link),
        None => focus("heading"),
    }
}

/// Moves the focus from a control to the table or page around it, without scrolling.
pub(crate) fn focus_region() {
    let parent = focused().and_then(|control| control.parent_element());
    let Some(region) = parent.and_then(|parent| parent.closest("[tabindex]").ok().flatten()) else {
        return;
    };

    let left = window().scroll_x().unwrap_or_default();
    let top = window().scroll_y().unwrap_or_default();
    focus_on(region);
    window().scroll_to_with_x_and_y(left, top);
}

/// Where the focus is.
pub(crate) fn focused() -> Option<Element> {
    document().active_element()
}

/// Whether no focused element handles key presses.
pub(crate) fn is_nothing_focused() -> bool {
    focused().is_none_or(|element| element.tag_name() == "BODY")
}

/// Whether a dialog is open.
pub(crate) fn is_dialog_open() -> bool {
    document().query_selector("dialog[open]").ok().flatten().is_some()
}

/// Copies `text` to the clipboard, and returns whether that worked. Browsers only allow it on
/// secure pages and loopback.
pub(crate) async fn copy(text: &str) -> bool {
    if !window().is_secure_context() {
        return false;
    }
    JsFuture::from(window().navigator().clipboard().write_text(text)).await.is_ok()
}

fn storage() -> Option<Storage> {
    window().local_storage().ok().flatten()
}

/// The colour scheme that you chose: `light`, `dark`, or empty for the system's.
pub(crate) fn scheme() -> String {
    storage().and_then(|storage| storage.get_item(SCHEME).ok().flatten()).unwrap_or_default()
}

/// Shows this colour scheme, and remembers it if the browser allows that.
pub(crate) fn set_scheme(scheme: &str) {
    let _ = document().document_element().map(|root| root.set_attribute("data-scheme", scheme));
    let _ = storage().map(|storage| storage.set_item(SCHEME, scheme));
}
