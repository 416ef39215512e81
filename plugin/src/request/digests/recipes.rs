//! Lists the recipes with which a request is hashed. A *recipe* says which parts of a request its
//! fingerprint covers.
//!
//! A key's record may be older than today's rule or filter, so each configured recipe has
//! *variants*: the forms that it had before. The order matters, because a new record is stored with
//! the first one, and a claim has room only for the first few.

use std::borrow::Cow;

use latchkey_core::config::Rule;
use latchkey_core::fingerprint::{Parts, Recipe};

/// The recipes of all names under which one key may be stored.
pub(super) struct Recipes<'r> {
    /// Each recipe once, because names often share them and hashing is slow.
    pub(super) distinct: Vec<Cow<'r, Recipe>>,
    /// For each name, the indexes of its recipes in `distinct`.
    pub(super) by_name: Vec<Vec<usize>>,
}

impl<'r> Recipes<'r> {
    /// `names` has the configured recipes of each name.
    pub(super) fn new(request: &Parts<'_>, names: &[Vec<&'r Recipe>], rule: &Rule) -> Self {
        let mut distinct = Vec::new();
        let mut by_name = Vec::new();
        for name in names {
            let variants = recipe_variants(name, rule, request);
            by_name.push(add_recipes(&mut distinct, &variants, rule));
        }
        Self { distinct, by_name }
    }
}

/// The variants of one storage name's `recipes`, in the order in which they are tried.
fn recipe_variants<'r>(
    recipes: &[&'r Recipe],
    rule: &Rule,
    request: &Parts<'_>,
) -> Vec<Cow<'r, Recipe>> {
    let mut variants: Vec<_> = recipes.iter().flat_map(|recipe| recipe.variants(request)).collect();

    // Under `once_per`, the fingerprint leaves out the idempotency key. Rules without `once_per`
    // try such a fingerprint last, to recognise requests that were stored under `once_per`.
    let without_key = without_key(recipes, rule, request);
    if !without_key.is_empty() {
        let index = if rule.once_per.is_some() { 0 } else { variants.len() };
        variants.splice(index..index, without_key);
    }

    variants
}

/// Adds each of the `variants` to `recipes` unless it is there, first with the rule's account
/// headers and then without them. Returns their indexes in `recipes`.
fn add_recipes<'r>(
    recipes: &mut Vec<Cow<'r, Recipe>>,
    variants: &[Cow<'r, Recipe>],
    rule: &Rule,
) -> Vec<usize> {
    // New keys are stored with the first fingerprint variant. Other variants omit the request
    // headers that select an account, to match keys whose stored fingerprint did not cover those
    // headers.
    let with_account = variants.iter().map(|variant| {
        variant.with_headers(rule.account_headers).map_or_else(|| variant.clone(), Cow::Owned)
    });

    let mut indexes = Vec::new();
    for recipe in with_account.chain(variants.iter().cloned()) {
        let index = find_or_add(recipes, recipe);
        if !indexes.contains(&index) {
            indexes.push(index);
        }
    }
    indexes
}

/// The index of `recipe` in `recipes`, to which it is added unless it is there.
fn find_or_add<'r>(recipes: &mut Vec<Cow<'r, Recipe>>, recipe: Cow<'r, Recipe>) -> usize {
    if let Some(index) = recipes.iter().position(|known| *known == recipe) {
        return index;
    }

    let index = recipes.len();
    recipes.push(recipe);
    index
}

/// The variants of `recipes` that leave the idempotency key out of the fingerprint, for the key's
/// current and previous locations.
fn without_key(recipes: &[&Recipe], rule: &Rule, request: &Parts<'_>) -> Vec<Cow<'static, Recipe>> {
    // Rules for events cannot have `once_per`.
    if rule.is_for_events() {
        return Vec::new();
    }

    let mut variants = Vec::new();
    for key in rule.keys() {
        for recipe in recipes.iter().filter_map(|recipe| key.left_out_of(recipe)) {
            let borrowed = recipe.variants(request).into_iter();
            variants.extend(borrowed.map(|variant| Cow::Owned(variant.into_owned())));
        }
    }
    variants
}
