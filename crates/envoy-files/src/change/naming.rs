//! `latchkey check --against`: whether a new rule finds the keys that an old rule stored, and
//! accepts their retries. A *naming* (`Previous`) is one set of the settings by which a key is
//! stored and compared: namespace, client, key, `once_per` and fingerprints. A `Recipe` says which
//! parts of a request go into its fingerprint.

use std::collections::BTreeSet;

use latchkey_core::config::{Config, KeyRule, KeyScope, MissingClient, Part, Previous, Rule};
use latchkey_core::fingerprint::Recipe;
use latchkey_core::key::{self, Key, KeySyntax};

use super::Lint;
use super::requests::Move;

/// A finding about stored keys.
pub(super) struct Loss {
    pub(super) lint: Lint,
    /// The rule's field that has changed.
    pub(super) field: &'static str,
    /// What happens to retries.
    pub(super) what: String,
}

impl Loss {
    fn new(lint: Lint, field: &'static str, what: impl Into<String>) -> Self {
        Self { lint, field, what: what.into() }
    }
}

/// The rule's current naming, followed by the earlier namings in its `previous`.
pub(super) fn all(config: &Config, rule: &Rule) -> Vec<Previous> {
    let Rule { key, client, fingerprints, once_per, charset, previous, .. } = rule.clone();
    let namespace = config.namespace.clone();
    let present = Previous { namespace, key, client, fingerprints, once_per, charset };

    let mut namings = vec![present];
    for mut entry in previous {
        // The filter reads orders only if the rule itself has `once_per`. It then looks under each
        // entry, and an entry without its own `once_per` takes the rule's.
        if rule.once_per.is_none() || entry.once_per.is_none() {
            entry.once_per.clone_from(&rule.once_per);
        }
        namings.push(entry);
    }
    namings
}

/// [`all`] for the old rule of `moved`, with its path parameters renamed as in the new rule.
pub(super) fn before(config: &Config, moved: &Move) -> Vec<Previous> {
    let mut namings = all(config, &config.rules[moved.from]);
    for Previous { key, once_per, .. } in &mut namings {
        let of_order = once_per.iter_mut().map(|order| &mut order.parts);
        for part in key.forms.iter_mut().chain(of_order).flatten() {
            if let Part::Path(name) = part
                && let Some(new) = moved.renamed.get(name)
            {
                name.clone_from(new);
            }
        }
    }
    namings
}

/// The worst result under the namings `new` for retries of keys stored under `old` with the
/// fingerprint `recipe`. Running again (`KeysForgotten`) is worse than being rejected
/// (`KeysRefused`). `None` if all retries are still recognised.
pub(super) fn loss(old: &Previous, recipe: &Recipe, new: &[Previous]) -> Option<Loss> {
    // Sample keys for each way in which `key.syntax` or `key.length_max` can make a difference:
    // bare, in quotes, with an unclosed quote, and of the greatest length.
    let longest = "k".repeat(old.key.length_max);
    let quoted = format!("\"{longest}\"");
    let values = ["k", "\"k\"", "\"k", &longest, &quoted];

    // `None` stands for a key from `key.body` or `key.parts`.
    let mut headers: Vec<Option<&String>> = old.key.headers.iter().map(Some).collect();
    if headers.is_empty() {
        headers.push(None);
    }

    let mut first_refusal = None;
    for header in headers {
        for value in values {
            let retry = Retry { old, header, value };
            let Some(loss) = retry.loss(recipe, new) else { continue };
            if loss.lint == Lint::KeysForgotten {
                return Some(loss);
            }
            first_refusal = first_refusal.or(Some(loss));
        }
    }
    first_refusal
}

/// The changed fields among those that say to whom a key or an order belongs.
pub(super) fn owner_changes(old: &Previous, new: &Previous) -> Vec<&'static str> {
    let is_anonymous = |naming: &Previous| naming.client.missing == MissingClient::Anonymous;
    differing([
        ("namespace", old.namespace != new.namespace),
        ("client", (&old.client.name, &old.client.realm) != (&new.client.name, &new.client.realm)),
        ("client.missing", is_anonymous(old) && !is_anonymous(new)),
    ])
}

fn differing<const N: usize>(fields: [(&'static str, bool); N]) -> Vec<&'static str> {
    fields.into_iter().filter_map(|(field, differs)| differs.then_some(field)).collect()
}

/// One way in which a client can have sent its key.
struct Retry<'a> {
    old: &'a Previous,
    /// The header with the key. `None` if the key is in `key.body` or `key.parts`.
    header: Option<&'a String>,
    value: &'a str,
}

impl Retry<'_> {
    /// Whether `rule` looks for a key where this retry has it.
    fn is_seen_by(&self, rule: &KeyRule) -> bool {
        match self.header {
            Some(header) => rule.headers.contains(header),
            None => has_same_source(&self.old.key, rule),
        }
    }

    /// The key that `rule` reads from this retry. `None` if the rule looks elsewhere, or finds the
    /// value invalid.
    fn key(&self, rule: &KeyRule) -> Option<Key> {
        let in_header = self.header.is_some()
            || rule.forms.iter().any(|form| matches!(form.last(), Some(Part::Header(_))));
        let syntax = if in_header { rule.syntax } else { KeySyntax::Opaque };
        let key = key::parse(&[self.value.as_bytes()], syntax, rule.length_max).ok()?;
        if self.is_seen_by(rule) { key } else { None }
    }

    /// The changed fields that make `new` look this key up under another name. If `new` cannot read
    /// a key from the retry, it uses `fallback`, the key that another naming has read.
    fn changes(&self, new: &Previous, fallback: Option<&Key>) -> Vec<&'static str> {
        let old = self.old;
        let key = self.key(&new.key).or(fallback.cloned());
        let reads_other_key =
            has_same_source(&old.key, &new.key) && key.is_some() && key != self.key(&old.key);
        let fields = [
            ("key.scope", old.key.scope != new.key.scope),
            // Another body field can hold another value.
            ("key.body", old.key.body != new.key.body),
            ("key.parts", !keeps_parts(&old.key, &new.key)),
            ("key.syntax", reads_other_key),
            ("charset", old.key.reads_body() && old.charset != new.charset),
        ];
        owner_changes(old, new).into_iter().chain(differing(fields)).collect()
    }

    /// What goes wrong for this retry, or `None`. It must pass three tests under the namings `new`:
    /// one looks under the stored name, one can read the key, and one knows the fingerprint's
    /// `recipe`.
    fn loss(&self, recipe: &Recipe, new: &[Previous]) -> Option<Loss> {
        let stored = self.key(&self.old.key)?;
        let present = new.first()?;
        let key = new.iter().find_map(|naming| self.key(&naming.key));
        // The new namings that look this key up under the name under which it was stored.
        let same: Vec<_> =
            new.iter().filter(|naming| self.changes(naming, key.as_ref()).is_empty()).collect();

        if same.is_empty() {
            return forgotten(&self.changes(present, key.as_ref()));
        }

        if key.is_none() {
            return Some(self.unread(&stored, present));
        }

        // With the scope `Url`, a key's name depends on which query parameters are excluded.
        let excluded = BTreeSet::from_iter(&recipe.query_exclude);
        let mut recipes = same.iter().flat_map(|naming| &naming.fingerprints);
        let keeps_scope = self.old.key.scope != KeyScope::Url
            || excluded.is_empty()
            || recipes.any(|new_recipe| BTreeSet::from_iter(&new_recipe.query_exclude) == excluded);
        if !keeps_scope {
            let what =
                "retries run again. You change `fingerprint.query_exclude`, which names these keys";
            return Some(Loss::new(Lint::KeysForgotten, "fingerprint", what));
        }

        if same.iter().any(|naming| knows(naming, recipe)) {
            return None;
        }
        let what = "retries get 503. You change `fingerprint`";
        Some(Loss::new(Lint::KeysRefused, "fingerprint", what))
    }

    /// Explains why the new rule's current naming, `present`, reads no valid key from this retry.
    fn unread(&self, stored: &Key, present: &Previous) -> Loss {
        let new = &present.key;
        if let Some(header) = self.header
            && !self.is_seen_by(new)
        {
            let (lint, result) = if new.required {
                (Lint::KeysRefused, "get 400, or run again if the new header has another key")
            } else if present.once_per.is_some() {
                (Lint::KeysForgotten, "run again")
            } else {
                (Lint::KeysForgotten, "pass unguarded and run again")
            };
            let what = format!("retries {result}. `{header}` is no longer read");
            return Loss::new(lint, "key.header", what);
        }

        if stored.as_str().len() > new.length_max {
            let what = format!("retries with keys of more than {} bytes get 400", new.length_max);
            return Loss::new(Lint::KeysRefused, "key.length_max", what);
        }

        let quotes = if self.value.starts_with('"') { "with invalid" } else { "without" };
        let what = format!("retries with keys {quotes} quotes get 400");
        Loss::new(Lint::KeysRefused, "key.syntax", what)
    }
}

/// The loss if these changed `fields` make the new rule look under another name.
fn forgotten(fields: &[&'static str]) -> Option<Loss> {
    let retries = match fields {
        ["client"] => "retries run again, unless each client keeps its name",
        ["client.missing"] => "retries of clients without a name run again",
        ["key.body"] => "retries run again or get 400, unless both places have the same key",
        ["charset"] => "retries with keys outside ASCII run again, or get 400",
        ["key.syntax"] => "retries with keys in quotes run again",
        _ => "retries run again",
    };
    let what = format!("{retries}. You change `{}`", fields.join("` and `"));
    Some(Loss::new(Lint::KeysForgotten, fields.first()?, what))
}

/// Whether `key.parts` still gives old requests the same key. `forms` has the lists of parts from
/// which a key can be made, in the order in which they are tried, so `new` may only append to it.
fn keeps_parts(old: &KeyRule, new: &KeyRule) -> bool {
    old.forms.is_empty() == new.forms.is_empty() && new.forms.starts_with(&old.forms)
}

fn has_same_source(old: &KeyRule, new: &KeyRule) -> bool {
    old.body == new.body && keeps_parts(old, new)
}

/// Whether `new` goes back to a naming in the old rule's `previous`. Under that naming, the old
/// rule has stored *marks*: pointers to the names that hold the keys' records. A mark is found by
/// its name alone, so another fingerprint does not matter.
pub(super) fn finds_marks(previous: &[Previous], new: &[Previous]) -> bool {
    let is_found =
        |old, recipe| loss(old, recipe, new).is_none_or(|loss| loss.field == "fingerprint");
    previous.iter().any(|old| old.fingerprints.iter().any(|recipe| is_found(old, recipe)))
}

/// Whether `naming` can still compute a fingerprint by this recipe.
pub(super) fn knows(naming: &Previous, recipe: &Recipe) -> bool {
    naming.fingerprints.iter().any(|known| {
        // With the default of `normalize`, the filter also compares a body's bytes.
        is_same(known, recipe)
            || is_same(&Recipe { has_default_formats: false, ..known.clone() }, recipe)
    })
}

/// Compares two recipes, whatever the order of their `query_exclude`.
fn is_same(one: &Recipe, other: &Recipe) -> bool {
    let without_excluded =
        |recipe: &Recipe| Recipe { query_exclude: Vec::new(), ..recipe.with_default_formats() };
    without_excluded(one) == without_excluded(other)
        && BTreeSet::from_iter(&one.query_exclude) == BTreeSet::from_iter(&other.query_exclude)
}
