//! The real hosts and paths of the keys in a preview.

use latchkey_api::keys::requests::{RequestCount, listing};
use leptos::prelude::*;

/// All of `requests`. They are one text, which stays quick with thousands of paths.
pub(crate) fn request_list(requests: &[RequestCount]) -> Option<AnyView> {
    let text = Some(listing(requests)).filter(|text| !text.is_empty())?;
    Some(view! { <pre class="requests" tabindex="0">{text}</pre> }.into_any())
}
