//! Lists the recipes with which a request is hashed. A *recipe* says which parts of a request its
//! fingerprint covers.
//!
//! A key's record may be older than today's rule or filter, so each configured recipe has
//! *variants*: the forms that it had before. The order matters, because a new record is stored with
//! the first one, and a claim has room only for the first few.

use latchkey_core::config::{Owner, Rule, RuleMode};
use latchkey_core::fingerprint::{Parts, Recipe};

/// A recipe as one version of a rule writes it, and who owns a key under that version.
pub(super) type Configured<'r> = (&'r Recipe, Owner<'r>);

/// A version of a rule under which a request's key may be stored.
#[derive(Clone, Copy, Debug)]
pub(in crate::request) struct Version {
    /// The index in the rule's `previous`. `None` for the current rule.
    pub(in crate::request) previous: Option<usize>,
    /// Whether other callers have the client's name under this version.
    pub(in crate::request) is_shared: bool,
}

/// The recipes that these `versions` of `rule` write.
pub(super) fn configured<'r>(versions: &[Version], rule: &'r Rule) -> Vec<Configured<'r>> {
    let mut all = Vec::new();
    for &Version { previous, is_shared } in versions {
        let (recipes, client, key) = match previous.and_then(|index| rule.previous.get(index)) {
            Some(previous) => (&previous.fingerprints, &previous.client, &previous.key),
            None => (&rule.fingerprints, &rule.client, &rule.key),
        };
        all.extend(recipes.iter().map(|recipe| (recipe, Owner { client, key, is_shared })));
    }
    all
}

/// The first of the [`variants`] of `recipes`, with which a new record is stored. `None` if the
/// rule's fingerprints have no implied headers.
pub(super) fn for_new_record(
    recipes: &[Configured<'_>],
    rule: &Rule,
    request: &Parts<'_>,
) -> Option<Recipe> {
    if !rule.has_implied_headers() {
        return None;
    }

    let without_key = if rule.once_per.is_some() { without_key(recipes, rule) } else { Vec::new() };
    let (recipe, owner) = match without_key.first() {
        Some((recipe, owner)) => (recipe, *owner),
        None => *recipes.first()?,
    };
    let implied = rule.implied(recipe, owner, request).into_iter().next()?;
    Some(recipe.with_implied(implied, request))
}

/// The recipes of all names under which one key may be stored.
pub(super) struct Recipes {
    /// Each recipe once, because names often share them and hashing is slow.
    pub(super) distinct: Vec<Recipe>,
    /// For each name, the indexes of its recipes in `distinct`.
    pub(super) by_name: Vec<Vec<usize>>,
}

impl Recipes {
    /// `names` has the configured recipes of each name.
    pub(super) fn new(request: &Parts<'_>, names: &[Vec<Configured<'_>>], rule: &Rule) -> Self {
        let mut recipes = Self { distinct: Vec::new(), by_name: Vec::new() };
        for name in names {
            recipes.add_name(variants(name, rule, request));
        }
        recipes
    }

    fn add_name(&mut self, variants: Vec<Recipe>) {
        let mut indexes = Vec::new();
        for recipe in variants {
            let known = self.distinct.iter().position(|known| *known == recipe);
            let index = known.unwrap_or(self.distinct.len());
            if known.is_none() {
                self.distinct.push(recipe);
            }
            if !indexes.contains(&index) {
                indexes.push(index);
            }
        }
        self.by_name.push(indexes);
    }
}

/// The variants of one storage name's `recipes`, in the order in which they are tried.
fn variants(recipes: &[Configured<'_>], rule: &Rule, request: &Parts<'_>) -> Vec<Recipe> {
    // Under `once_per`, the fingerprint leaves out the idempotency key. Rules without `once_per`
    // try such a fingerprint last, to recognise requests that were stored under `once_per`.
    let without_key = without_key(recipes, rule);
    let mut recipes = recipes.to_vec();
    let index = if rule.once_per.is_some() { 0 } else { recipes.len() };
    recipes.splice(index..index, without_key.iter().map(|(recipe, owner)| (recipe, *owner)));

    // One list for each recipe and format of keys, with its most likely variant first.
    let mut lists = Vec::new();
    for (recipe, owner) in recipes {
        let mut with_implied = Vec::new();
        for implied in rule.implied(recipe, owner, request) {
            with_implied.push(recipe.with_implied(implied.clone(), request));
            // The rule may have had `"normalize": []`.
            if recipe.has_default_formats && request.is_multipart() {
                let as_bytes = Recipe { has_default_formats: false, ..recipe.clone() };
                with_implied.push(as_bytes.with_implied(implied, request));
            }
        }

        let without_implied = recipe.without_implied(rule.profile_headers, request);
        if rule.has_implied_headers() {
            lists.extend([with_implied, without_implied]);
        } else {
            lists.extend([without_implied, with_implied]);
        }
    }

    // Take turns, so that a full claim drops only unlikely variants.
    let longest = lists.iter().map(Vec::len).max().unwrap_or_default();
    (0..longest)
        .flat_map(|rank| lists.iter().filter_map(move |list| list.get(rank)))
        .cloned()
        .collect()
}

/// The forms of `recipes` that leave the idempotency key out of the fingerprint, for the key's
/// current and previous locations.
fn without_key<'r>(recipes: &[Configured<'r>], rule: &Rule) -> Vec<(Recipe, Owner<'r>)> {
    // Rules for events cannot have `once_per`.
    if rule.is_for_events() {
        return Vec::new();
    }
    // Say that the key `k1` was stored under `once_per`, and its retry is observed without that
    // field. The retry then counts as a reuse of `k1`. That only miscounts, and saves hashing each
    // observed body twice.
    if rule.mode == RuleMode::Observe && rule.once_per.is_none() {
        return Vec::new();
    }

    let mut without = Vec::new();
    for key in rule.keys() {
        for &(recipe, owner) in recipes {
            without.extend(key.left_out_of(recipe).map(|recipe| (recipe, owner)));
        }
    }
    without
}
