//! The filter's configuration that `latchkey envoy-config` uses if the user gives none: one rule
//! for payments.

use serde_json::json;

use super::platform::Platform;
use super::template;
use crate::input::{Document, InputError};

/// One rule for payments, for clients as `platform` knows them. A plain Envoy has no platform.
///
/// # Errors
/// If the template has a bug.
pub fn default_rules(platform: Option<Platform>) -> Result<Document, InputError> {
    let values = json!({ "platform": platform.map(Platform::name) });
    let text = template::render("default-rules.json", &values)?;
    Ok(Document { name: "default rules".to_owned(), text })
}
