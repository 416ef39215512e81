//! The settings of the server's outgoing calls: notifications, and *questions*, which ask a service
//! whether a request took effect. Their errors never quote a URL, which can contain a secret.

use std::path::Path;

use latchkey_admin_api::{Lookup, PrivateAuthorities, WebhookSecrets, WebhookSettings, WebhookUrl};
use latchkey_core::questions::AskedRules;

use super::settings::Settings;
use super::table::{self, Row};
use super::{AdminConfig, ConfigError, Variables, value};

/// The variable that can replace `webhook_secret_file`.
pub(crate) const SECRET_VARIABLE: &str = "LATCHKEY_WEBHOOK_SECRET";

pub(super) fn resolve(
    settings: &Settings,
    variables: &Variables,
) -> Result<WebhookSettings, ConfigError> {
    let mut asked = AskedRules::default();
    // The answers under `ask` decide keys. Those under `ask_trial` are only stored and shown.
    for (row, is_trial) in [(table::ASK, false), (table::ASK_TRIAL, true)] {
        asked = settings.get(row).parse(|text| with_rules(asked.clone(), text, is_trial))?;
    }
    let webhooks = WebhookSettings {
        secrets: secrets(settings, variables)?,
        asked,
        lookups: Vec::new(),
        ask_rate: settings.get(table::ASK_RATE).parse(value::count("questions", 1..=1_000))?,
        ask_authorities: authorities(settings, table::ASK_CA_FILE)?,
        notify_authorities: authorities(settings, table::NOTIFY_CA_FILE)?,
        notify_url: settings.get(table::NOTIFY_URL).parse(notify_url)?,
        dashboard_url: settings.get(table::DASHBOARD_URL).parse(dashboard_url)?,
    };
    settings.get(table::LOOKUP).parse(|text| with_lookups(webhooks.clone(), text))
}

pub(super) fn authorities(
    settings: &Settings,
    row: Row,
) -> Result<PrivateAuthorities, ConfigError> {
    let file = settings.get(row);
    if file.is_blank() {
        Ok(PrivateAuthorities::default())
    } else {
        file.parse(PrivateAuthorities::read)
    }
}

/// Fails if this server cannot make the calls that its settings ask for. Its admin API makes them,
/// and `admin` is `None` if that is off.
///
/// The caller skips this check for a server with `only = state`. Such a server leaves the calls to
/// the process with `only = admin`, and needs `ask` only to tell clients to come back.
pub(super) fn check_can_call(
    settings: &Settings,
    admin: Option<&AdminConfig>,
) -> Result<(), ConfigError> {
    let first_in_use = |rows: &[Row]| {
        rows.iter().map(|row| settings.get(*row)).find(|setting| !setting.is_blank())
    };

    let Some(admin) = admin else {
        return match first_in_use(&[table::ASK, table::ASK_TRIAL, table::LOOKUP, table::NOTIFY_URL])
        {
            Some(setting) => Err(setting.error(
                "the admin API makes these calls, and it is off. Set admin_listen, for example to \
                 127.0.0.1:7072. If another process runs the admin API, set `only` to state.",
            )),
            None => Ok(()),
        };
    };

    if let Some(ask) = first_in_use(&[table::ASK, table::ASK_TRIAL, table::LOOKUP])
        && admin.settings.read_only
    {
        return Err(ask.error(
            "this server is read-only, so it cannot store answers or change keys. Turn off \
             admin_read_only, or let another server ask.",
        ));
    }
    if let Some(ask) = first_in_use(&[table::ASK, table::ASK_TRIAL])
        && admin.settings.webhooks.secrets.is_empty()
    {
        return Err(ask.error(format!(
            "questions are signed, and there is no secret. Set webhook_secret_file or \
             {SECRET_VARIABLE}. Create a secret with `echo \"whsec_$(openssl rand -base64 32)\"`."
        )));
    }
    Ok(())
}

/// Adds the `RULE=URL` pairs in `text`, which are separated by white space. Each says where to ask
/// about the keys of a rule. With `is_trial`, the answers change no key.
fn with_rules(mut rules: AskedRules, text: &str, is_trial: bool) -> Result<AskedRules, String> {
    for value in text.split_whitespace() {
        rules.add(value, is_trial).map_err(|error| format!("{error}."))?;
        let (rule, url) = value.split_once('=').unwrap_or_default();
        WebhookUrl::parse(url).map_err(|why| {
            format!("{why}. Write for example {rule}=https://payments.example/latchkey.")
        })?;
    }
    Ok(rules)
}

/// Adds the `RULE=FILE` pairs in `text`, which are separated by white space.
fn with_lookups(mut webhooks: WebhookSettings, text: &str) -> Result<WebhookSettings, String> {
    for value in text.split_whitespace() {
        let pair = value.split_once('=').filter(|(_, file)| !file.contains("://"));
        let (rule, file) = pair.ok_or("write RULE=FILE, as in payouts=lookup.json.")?;
        let lookup = Lookup::read(Path::new(file))?;
        webhooks.add_lookup(rule, lookup).map_err(|error| format!("{error}."))?;
    }
    Ok(webhooks)
}

fn notify_url(text: &str) -> Result<Option<WebhookUrl>, String> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    WebhookUrl::parse(text.trim())
        .map(Some)
        .map_err(|why| format!("{why}. Write for example https://chat.example/hooks/abc."))
}

fn dashboard_url(text: &str) -> Result<Option<String>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let how = "Write the address that you open in a browser, for example https://latchkey.example.";
    WebhookUrl::parse(text).map_err(|why| format!("{why}. {how}"))?;
    // Messages show this URL, and add a path to it. Slack ends a link at `|`.
    if text.contains(['?', '#', '@', '|']) {
        return Err(format!("the URL has more than a host and a path. {how}"));
    }
    Ok(Some(text.trim_end_matches('/').to_owned()))
}

fn secrets(settings: &Settings, variables: &Variables) -> Result<WebhookSecrets, ConfigError> {
    let file = settings.get(table::WEBHOOK_SECRET_FILE);
    match variables.get(SECRET_VARIABLE) {
        Some(_) if file.is_set() => {
            Err(file.error(format!("{SECRET_VARIABLE} is set too. Remove one of them.")))
        }
        Some(text) => WebhookSecrets::parse(text)
            .map_err(|why| ConfigError(format!("webhook secret (from {SECRET_VARIABLE}): {why}"))),
        None if file.is_set() => file.parse(|path| WebhookSecrets::open(Path::new(path))),
        None => Ok(WebhookSecrets::default()),
    }
}
