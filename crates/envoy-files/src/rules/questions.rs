//! `latchkey check`: whether `on_ambiguous: ask` fits the rest of a rule. With that setting,
//! Latchkey asks the service whether a request with an unknown outcome took effect.

use latchkey_core::config::Rule;
use latchkey_core::record::OnAmbiguous;

use crate::finding::{Findings, Place};
use crate::lint::Lint;

pub(super) fn check(rule: &Rule, place: &dyn Fn(&str) -> Place, found: &mut Findings) {
    if rule.terms.on_ambiguous != OnAmbiguous::Ask {
        return;
    }

    let name = &rule.name;
    // *Strangers* are callers without authentication. Their forged requests can cause questions to
    // the service that delay those about real keys, or push out a key that waits for its answer.
    //
    // `terms_for("")` gives the rule's settings for a client without a name. They also have
    // `strangers` if all callers merely share one name, although an earlier filter may authenticate
    // them. So warn only if the rule surely has no authentication, or takes webhook events.
    let strangers = rule.terms_for("").strangers;
    if strangers.is_some_and(|strangers| strangers.is_certain || strangers.are_events) {
        let what =
            format!("the rule `{name}` asks your service about requests without authentication");
        let instead = r#"`"on_ambiguous": "reexecute"` for webhooks, or `"open_to_strangers": false` if an earlier filter authenticates them"#;
        found.add(Lint::AskOpenToStrangers, place(".on_ambiguous"), what, instead);
    }
}
