//! Builds `latchkey` and curl commands for operators to copy. They list, show or change keys as the
//! page does.

use latchkey_api::keys::KeyQuery;
use latchkey_api::keys::actions::KeyAction;
use latchkey_api::keys::operations::SeenKey;
use latchkey_api::{Named as _, PREFIX};

use crate::logic::{filters, time};

pub use latchkey_api::text::quoted;

/// The `latchkey` command that shows or changes a key at the server of this page; `root` is its
/// origin and base path.
#[must_use]
pub fn cli(root: &str, act: Option<KeyAction>, identity: &str) -> String {
    let server = quoted(root);
    let Some(act) = act else { return format!("latchkey keys show {identity} --server {server}") };
    let status = if act == KeyAction::Resolve { " --status 200" } else { "" };
    format!("latchkey keys {} {identity}{status} --reason 'why' --server {server}", act.name())
}

/// Like [`cli`], with curl. `seen` is the version of the key on the screen: the server refuses the
/// change if the key has another by then.
#[must_use]
pub fn curl(root: &str, act: Option<KeyAction>, identity: &str, seen: SeenKey) -> String {
    let key = quoted(&format!("{root}{PREFIX}/keys/{identity}"));
    let who = "-H \"Authorization: Bearer $LATCHKEY_ADMIN_TOKEN\"";
    let Some(act) = act else { return format!("curl {who} {key}") };

    let SeenKey { fence, revision } = seen;
    let status = if act == KeyAction::Resolve { r#","status":200"# } else { "" };
    let body =
        format!(r#"{{"seen":{{"fence":{fence},"revision":{revision}}},"reason":"why"{status}}}"#);
    let name = act.name();
    format!("curl {who} -H 'Content-Type: application/json' -d {} {key}/{name}", quoted(&body))
}

/// Lists keys as they are listed here, with `latchkey`.
#[must_use]
pub fn cli_list(root: &str, query: &KeyQuery) -> String {
    let mut line = "latchkey keys list".to_owned();
    let switches = [
        ("stuck", query.stuck),
        ("needs-approval", query.needs_approval),
        ("asking", query.asking),
        ("reverse", query.reverse),
    ];
    for (name, value) in switches {
        if value == Some(true) {
            line += &format!(" --{name}");
        }
    }

    line += &query.filter_flags(time::utc);

    let order = [
        ("sort", query.sort.map(|sort| sort.name().to_owned())),
        ("page", query.page.map(|page| page.to_string())),
        ("limit", query.limit.map(|limit| limit.to_string())),
    ];
    for (name, value) in order {
        if let Some(value) = value {
            line += &format!(" --{name} {value}");
        }
    }

    format!("{line} --server {}", quoted(root))
}

/// The same with curl.
#[must_use]
pub fn curl_list(root: &str, query: &KeyQuery) -> String {
    let query = filters::write(query);
    let address = quoted(&format!("{root}{PREFIX}/keys{query}"));
    format!("curl -H \"Authorization: Bearer $LATCHKEY_ADMIN_TOKEN\" {address}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEN: SeenKey = SeenKey { fence: 7, revision: 2 };

    #[test]
    fn special_characters_are_quoted_for_the_shell() {
        assert_eq!(quoted("plain-1"), "plain-1");
        assert_eq!(quoted(""), "''");
        assert_eq!(quoted("a b$(c)"), "'a b$(c)'");
        assert_eq!(quoted("it's"), r"'it'\''s'");
    }

    #[test]
    fn the_body_is_what_the_api_takes() {
        let line = curl("http://h:1/ops", Some(KeyAction::Resolve), "ab", SEEN);
        let body = line.split('\'').nth(3).unwrap();
        let parsed: latchkey_api::keys::operations::Resolve = serde_json::from_str(body).unwrap();
        assert_eq!((parsed.seen, parsed.status), (SEEN, 200));
        assert!(line.ends_with(" http://h:1/ops/api/v1/keys/ab/resolve"), "{line}");
        let line = curl("http://h", Some(KeyAction::Release), "ab", SEEN);
        let body = line.split('\'').nth(3).unwrap();
        assert!(serde_json::from_str::<latchkey_api::keys::operations::Release>(body).is_ok());
    }

    #[test]
    fn the_filter_for_questions_is_a_flag_without_a_value() {
        let query = KeyQuery { asking: Some(true), ..KeyQuery::default() };
        assert_eq!(
            cli_list("http://127.0.0.1", &query),
            "latchkey keys list --asking --server http://127.0.0.1"
        );
    }

    #[test]
    fn the_command_for_a_group_has_its_endpoint_and_its_period() {
        let query = filters::read("?path=/a/{id}&status=500&from_us=1500000&sort=age&limit=5");
        assert_eq!(
            cli_list("http://127.0.0.1", &query),
            format!(
                "latchkey keys list --path '/a/{{id}}' --status 500 --since {} --sort age --limit 5 \
                 --server http://127.0.0.1",
                quoted("1970-01-01T00:00:01.500000Z")
            )
        );
    }

    #[test]
    fn list_commands_have_the_same_filters() {
        let query = KeyQuery {
            rule: Some("pay it".into()),
            age_min_s: Some(5),
            stuck: Some(true),
            ..Default::default()
        };
        assert_eq!(
            cli_list("http://h", &query),
            "latchkey keys list --stuck --rule 'pay it' --older-than 5s --server http://h"
        );
        let line = curl_list("http://h", &query);
        assert!(
            line.ends_with(" 'http://h/api/v1/keys?stuck=true&rule=pay+it&age_min_s=5'"),
            "{line}"
        );
    }
}
