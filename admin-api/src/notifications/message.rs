//! The body of a notification: `text` for Slack, and `type`, `timestamp` and `data` for programs.
//!
//! The server posts it when an operator must act. A `Situation` has all open problems of one kind,
//! and `News` says which of them people have not heard of. A *finding* is a problem on the status
//! page.

use latchkey_api::overview::status::Status;
use latchkey_api::text::shown;
use latchkey_core::config::ADVICE_ON_503;
use serde_json::json;

use super::sent::News;
use super::situation::{Details, Kind, NotifiedKey, Situation};
use crate::settings::AdminSettings;
use crate::time_text::{date_and_time, rfc3339};

/// How many of the new keys or findings a message names.
const ITEMS_MAX: usize = 5;

/// The most characters of a label or a name in `text`.
const NAME_MAX: usize = 80;

/// `status` is `None` if the server could not read it.
pub(super) fn body(
    settings: &AdminSettings,
    situation: &Situation,
    news: &News,
    status: Option<&Status>,
) -> Vec<u8> {
    let dashboard = settings.webhooks.dashboard_url.as_deref();
    let mut lines = Vec::from_iter(headline(situation, news.count));
    let mut findings = Vec::new();
    let mut keys = Vec::new();
    let mut lost = None;
    let mut page = page(situation.kind);

    for index in news.indexes.iter().take(ITEMS_MAX) {
        match &situation.items[*index].details {
            Details::Key(key) => {
                lines.push(key_line(situation.kind, key, dashboard));
                keys.push(key);
            }
            Details::Finding(finding) => {
                lines.push(format!("Latchkey: {}.", escape(&shown(&finding.text))));
                lines.push(escape(&shown(&finding.remedy)));
                findings.push(finding);
                page = &finding.page;
            }
            Details::Duplicate => {}
            Details::Loss(loss) => {
                let from = date_and_time(loss.from_us);
                let until = date_and_time(loss.until_us);
                lines.push(format!("{}. Keys from {from} to {until} UTC are missing.", loss.cause));
                lost =
                    Some(json!({ "from": rfc3339(loss.from_us), "until": rfc3339(loss.until_us) }));
            }
        }
    }

    if !findings.is_empty() && news.indexes.len() > ITEMS_MAX {
        lines.push(format!("The status has {} more of this kind.", news.indexes.len() - ITEMS_MAX));
    }
    let got_503 = |index: &usize| {
        let details = &situation.items[*index].details;
        matches!(details, Details::Key(key) if key.is_held_after_503)
    };
    if situation.kind == Kind::StuckKeys && news.indexes.iter().any(got_503) {
        lines.push(format!("At least one key got a 503. {ADVICE_ON_503}"));
    }

    let url = dashboard.map(|dashboard| format!("{dashboard}{page}"));
    lines.extend(url.as_deref().map(|url| link(url, "Open the dashboard")));
    let mut text = lines.join("\n");
    if !settings.environment.is_empty() {
        text = format!("[{}] {text}", escape(&settings.environment));
    }

    let body = json!({
        "type": situation.kind.name(),
        "timestamp": rfc3339(situation.read_at),
        "text": text,
        "data": {
            "environment": settings.environment,
            "new": news.count,
            "total": situation.total(),
            "keys": keys,
            "findings": findings,
            "loss": lost,
            "url": url,
            "status": status,
        },
    });
    body.to_string().into_bytes()
}

/// The first line, for this many `new` problems. `None` for findings, each of which has its own
/// text.
fn headline(situation: &Situation, new: u64) -> Option<String> {
    let (one, several) = match situation.kind {
        Kind::StuckKeys => ("key needs a decision", "keys need a decision"),
        Kind::Proposals => ("proposal needs a second person", "proposals need a second person"),
        Kind::ExpiringKeys => (
            "stuck key expires soon, and a retry then runs again",
            "stuck keys expire soon, and retries then run again",
        ),
        Kind::SuspectedDuplicates => ("request may have run twice", "requests may have run twice"),
        Kind::Finding(_) => return None,
        Kind::DataLoss => {
            return Some("Latchkey: the store has lost data, so retries can run again. Payments may have stopped.".to_owned());
        }
    };

    let what = if new == 1 { one } else { several };
    let total = situation.total();
    Some(if total > new {
        format!("Latchkey: {new} more {what} ({total} in total).")
    } else {
        format!("Latchkey: {new} {what}.")
    })
}

fn key_line(kind: Kind, key: &NotifiedKey, dashboard: Option<&str>) -> String {
    let name = key.label.as_deref().or(key.identity.get(..12)).unwrap_or_default();
    let mut parts = vec![quoted(name), format!("rule {}", quoted(&key.rule))];
    if !key.client.is_empty() {
        parts.push(format!("client {}", quoted(&key.client)));
    }
    parts
        .extend(key.proposed_by.as_deref().map(|author| format!("proposed by {}", quoted(author))));
    if kind == Kind::ExpiringKeys {
        parts.push(format!("expires {}", key.expires_at));
    }
    parts.extend(dashboard.map(|url| link(&format!("{url}/keys/{}", key.identity), "open")));
    format!("• {}", parts.join(", "))
}

/// The dashboard's page for this kind.
const fn page(kind: Kind) -> &'static str {
    match kind {
        Kind::StuckKeys | Kind::Proposals | Kind::ExpiringKeys => "/in-flight",
        Kind::SuspectedDuplicates => "/duplicates",
        Kind::DataLoss | Kind::Finding(_) => "/",
    }
}

fn link(url: &str, text: &str) -> String {
    format!("<{}|{text}>", escape(url))
}

/// Shows a client's text as code on one line, so that it cannot pass for a part of our message.
fn quoted(text: &str) -> String {
    let harmless = |char: char| match char {
        '`' => '\'',
        _ if char.is_control() || char.is_whitespace() => ' ',
        _ => char,
    };
    let start: String = text.chars().take(NAME_MAX).map(harmless).collect();
    // Slack makes a link of an address, even in code.
    let without_links = shown(&start).replace("://", "[:]//").replace("www.", "www[.]");
    format!("`{}`", escape(&without_links))
}

/// Escapes `text` for Slack. Otherwise the label `<!channel>` would alert everybody:
/// <https://api.slack.com/reference/surfaces/formatting#escaping>.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
