//! The URL of a lookup, with places for a key's label, upstream key and client.
//!
//! A label is a client's text. Percent-encoding keeps it inside one parameter, but many APIs decode
//! that parameter and then parse it: `x' || id != '` would change the filter `reference='{label}'`.
//! So each place takes only the texts that cannot leave it.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;

use super::WebhookUrl;

/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const QUOTES: [&str; 4] = ["'", "\"", "%27", "%22"];

/// What a place in the URL stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    Label,
    UpstreamKey,
    Client,
}

/// What surrounds a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// `/orders/{label}`
    Path,
    /// `?reference={label}`
    Parameter,
    /// `?filter=reference='{label}'`
    Quoted,
    /// `?reference=eq.{label}`
    Expression,
}

#[derive(Clone)]
pub(crate) struct UrlTemplate {
    /// Each slot, after the text that precedes it.
    slots: Vec<(String, Slot, Place)>,
    end: String,
    /// The URL as it is written, but valid. It names the lookup's queue.
    pub(super) address: WebhookUrl,
}

impl Slot {
    fn named(name: &str) -> Result<Self, String> {
        match name {
            "label" => Ok(Self::Label),
            "upstream_key" => Ok(Self::UpstreamKey),
            "client" => Ok(Self::Client),
            _ => Err(format!(
                "`{{{name}}}` is unknown. Use {{label}}, {{upstream_key}} or {{client}}"
            )),
        }
    }

    pub(crate) const fn noun(self) -> &'static str {
        match self {
            Self::Label => "label",
            Self::UpstreamKey => "upstream key",
            Self::Client => "client",
        }
    }
}

impl Place {
    fn between(before: &str, after: &str) -> Self {
        let Some((_, query)) = before.split_once('?') else { return Self::Path };
        let pair = query.rsplit('&').next().unwrap_or_default();

        let is_whole_value = pair.split_once('=').is_some_and(|(_, value)| value.is_empty());
        if is_whole_value && (after.is_empty() || after.starts_with('&')) {
            Self::Parameter
        } else if QUOTES.iter().any(|quote| before.ends_with(quote) && after.starts_with(quote)) {
            Self::Quoted
        } else {
            Self::Expression
        }
    }

    fn takes(self, text: &str) -> bool {
        match self {
            Self::Parameter => true,
            Self::Quoted => !text.contains(['\'', '"', '\\']),
            Self::Path | Self::Expression => {
                let is_plain = |c: char| c.is_alphanumeric() || ['-', '_', '.'].contains(&c);
                !text.starts_with('.') && text.chars().all(is_plain)
            }
        }
    }
}

impl UrlTemplate {
    /// The error does not quote `text`, which can contain a secret.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let url = Url::parse(text).map_err(|error| error.to_string())?;
        let address = WebhookUrl::parse(url.as_str())?;
        if url.fragment().is_some() || !url.username().is_empty() || url.password().is_some() {
            return Err("the URL has a `#` or a password. Use `credential_file`".to_owned());
        }
        let after_scheme = text.split_once("://").map_or(text, |(_, rest)| rest);
        if after_scheme
            .split(['/', '?'])
            .next()
            .is_none_or(|host| host.is_empty() || host.contains('{'))
        {
            return Err("the host must be fixed".to_owned());
        }

        let mut slots = Vec::new();
        let mut done = 0;
        for (open, _) in text.match_indices('{') {
            let Some((name, after)) = text[open + 1..].split_once('}') else { continue };
            // Other braces belong to the URL, as in a filter that is JSON.
            if !name.is_empty() && name.chars().all(|c| c.is_ascii_alphabetic() || c == '_') {
                let place = Place::between(&text[..open], after);
                slots.push((text[done..open].to_owned(), Slot::named(name)?, place));
                done = text.len() - after.len();
            }
        }
        Ok(Self { slots, end: text[done..].to_owned(), address })
    }

    pub(crate) fn has(&self, slot: Slot) -> bool {
        self.slots.iter().any(|(_, own, _)| *own == slot)
    }

    /// Whether the path has the label or the upstream key.
    pub(crate) fn names_one_record(&self) -> bool {
        self.slots.iter().any(|(_, slot, place)| *slot != Slot::Client && *place == Place::Path)
    }

    /// The URL for one key, or why that key has none.
    pub(crate) fn fill<'a>(&self, text_of: impl Fn(Slot) -> &'a str) -> Result<String, String> {
        let mut url = String::new();
        for (before, slot, place) in &self.slots {
            let (text, noun) = (text_of(*slot), slot.noun());
            if text.is_empty() {
                return Err(format!("The key has no {noun}."));
            }
            if !place.takes(text) {
                return Err(format!("The key's {noun} has characters that could change the URL."));
            }
            url += before;
            url.extend(utf8_percent_encode(text, ENCODED));
        }
        Ok(url + &self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(target: &str, label: &str) -> Option<String> {
        let template = UrlTemplate::parse(&format!("http://127.0.0.1{target}")).unwrap();
        template.fill(|_| label).ok().map(|url| url.replace("http://127.0.0.1", ""))
    }

    #[test]
    fn a_label_stays_one_value() {
        assert_eq!(filled("/?a=1&b={label}", "7&c=/ #'").unwrap(), "/?a=1&b=7%26c%3D%2F%20%23%27");
        assert_eq!(
            filled("/?f=ref='{label}'", "ü 7/{client}").unwrap(),
            "/?f=ref='%C3%BC%207%2F%7Bclient%7D'"
        );
        assert_eq!(filled(r#"/?f={"ref":"{label}"}"#, "7").unwrap(), r#"/?f={"ref":"7"}"#);
        assert_eq!(filled("/orders/{label}/paid", "a-7.1").unwrap(), "/orders/a-7.1/paid");
    }

    #[test]
    fn a_label_that_could_leave_its_place_gets_no_url() {
        for label in ["", "..", ".", "7/../8", "7?a", "7;a", "7 or 8", "7,8", "%2e%2e"] {
            assert_eq!(filled("/orders/{label}", label), None, "{label}");
            assert_eq!(filled("/?ref=eq.{label}", label), None, "{label}");
        }
        for label in ["7' || id != '", "7\"", "7\\"] {
            assert_eq!(filled("/?f=ref='{label}'", label), None, "{label}");
        }
    }

    #[test]
    fn no_slot_chooses_the_host() {
        for url in [
            "http://{label}/",
            "http://127.0.0.1{label}",
            "http://127.0.0.1:{label}/",
            "http:///{label}",
            "http://127.0.0.1/{key}",
        ] {
            assert!(UrlTemplate::parse(url).is_err(), "{url}");
        }
    }
}
