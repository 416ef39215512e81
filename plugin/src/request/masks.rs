//! Replaces credentials with keyed digests, wherever operators would see them.
//!
//! Such a digest is a *mask*. It changes when the gateways' secret is rotated, so a request also
//! carries *aliases*: its client and label under the other secrets. A *label* is the user's own
//! name for an operation, such as an order number.
//!
//! A `Subject` is what a request's record says about it, such as its client, key and label. The
//! first of the `secrets` is the current one. With the aliases, the server still finds the records
//! that were stored with the same label before a rotation.

use latchkey_core::config::{ClientRule, Rule};
use latchkey_core::fingerprint::Secret;
use latchkey_core::record::Subject;
use latchkey_core::record::mask::{ALIASES_MAX, Alias, Mask};

/// The client's name as operators see it: a keyed digest if the name is a credential.
pub(super) fn shown_client(rule: &ClientRule, client: &str, secrets: &[Secret]) -> String {
    client_mask(rule, client, secrets).unwrap_or_else(|| client.to_owned())
}

/// What the server stores in place of `client` and `key`. `None` if neither is a credential.
pub(super) fn of_subject(
    rule: &Rule,
    client_rule: &ClientRule,
    client: &str,
    key: &str,
    secrets: &[Secret],
) -> Option<Box<Mask>> {
    // While a rule changes, the key can come from its current or any previous source, so check them
    // all.
    let has_secret_key = !key.is_empty() && rule.keys().any(|key| key.is_credential);
    let key = match secrets.first() {
        Some(secret) if has_secret_key => Some(secret.mask(key.as_bytes())),
        Some(_) | None => None,
    };
    let client = client_mask(client_rule, client, secrets);
    if client.is_none() && key.is_none() {
        return None;
    }

    Some(Box::new(Mask {
        client: client.unwrap_or_default(),
        key: key.unwrap_or_default(),
        ..Mask::default()
    }))
}

/// Adds an alias to a labelled `subject` for each secret after the first. `labels` has the label's
/// mask under each of those secrets, and is empty if the label is no credential.
pub(super) fn add_other_secrets(
    subject: &mut Subject,
    client_rule: &ClientRule,
    labels: &[String],
    secrets: &[Secret],
) {
    if subject.label.is_empty() || (labels.is_empty() && !client_rule.is_credential) {
        return;
    }

    for (index, secret) in secrets.iter().skip(1).enumerate() {
        let client = shown_client(client_rule, &subject.client, std::slice::from_ref(secret));
        let label = labels.get(index).unwrap_or(&subject.label).clone();
        add_alias(subject, Alias { client, label });
    }
}

/// Adds the label and the aliases of `other` to the aliases of `subject`. Both are the same
/// request, whose label can be read in two ways, as a cookie with or without its escapes.
pub(super) fn add_aliases(subject: &mut Subject, other: &Subject) {
    // A label that is dropped for an invalid byte must not come back as an alias.
    if other.label == subject.label || subject.label.is_empty() || other.label.is_empty() {
        return;
    }

    let shown_client = match &other.mask {
        Some(mask) if !mask.client.is_empty() => &mask.client,
        Some(_) | None => &other.client,
    };
    add_alias(subject, Alias { client: shown_client.clone(), label: other.label.clone() });
    for alias in other.aliases().iter().cloned() {
        add_alias(subject, alias);
    }
}

fn add_alias(subject: &mut Subject, alias: Alias) {
    let aliases = &mut subject.mask.get_or_insert_default().aliases;
    if aliases.len() < ALIASES_MAX && !aliases.contains(&alias) {
        aliases.push(alias);
    }
}

/// The client's name as a keyed digest. Its issuer prefix (realm) stays readable. `None` if the
/// name is not a credential, or is empty.
fn client_mask(rule: &ClientRule, client: &str, secrets: &[Secret]) -> Option<String> {
    if !rule.is_credential {
        return None;
    }
    let secret = secrets.first()?;

    // The prefix is the realm and a colon.
    let prefix_length = rule.realm.as_ref().map_or(0, |realm| realm.len().saturating_add(1));
    let (prefix, name) = client.split_at_checked(prefix_length)?;
    if name.is_empty() {
        return None;
    }

    Some(format!("{prefix}{}", secret.mask(name.as_bytes())))
}
