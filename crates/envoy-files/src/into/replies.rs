//! `envoy-config --into`: keeps the mappers in the user's `local_reply_config` from rewriting
//! Latchkey's responses.

use serde_json::json;

use super::edits::Edits;
use super::target::Target;
use crate::checks::{OWN_REPLIES, mappers_for_our_replies};
use crate::edit::Change;
use crate::read::REPLY_MAPPER;

const COMMENT: &str =
    "Latchkey generated this mapper. It leaves responses and replays as they are.";

/// Envoy applies only the first mapper that matches, so ours comes first and changes nothing.
pub(super) fn edit(target: &Target<'_>, edits: &mut Edits) {
    let manager = &target.manager.node;
    let Some(list) = manager.at("local_reply_config.mappers") else { return };
    if mappers_for_our_replies(manager).is_empty() {
        return;
    }
    let filter = json!({
        "name": REPLY_MAPPER,
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter",
            "expression": OWN_REPLIES,
        },
    });
    let first = json!({ "filter": { "extension_filter": filter } });
    edits.change(Change::insert(list.path(), 0, first).with_comment(COMMENT));
    edits.adjusted.insert("local_reply_config.mappers");
}
