//! `--once-per` and `--label`, which say where a request has its order's number.

use latchkey_core::config::{Config, Rule};
use serde_json::{Value, json};

use crate::edit::{self, Change};
use crate::input::{Document, InputError};
use crate::rules::has_shared_client;

/// How many rules a suggestion names.
const NAMES_MAX: usize = 3;

/// The values of the two flags.
#[derive(Clone, Debug, Default)]
pub struct OrderFlags {
    /// The parts of `once_per`.
    pub once_per: Vec<String>,
    /// The rule's `label`.
    pub label: Option<String>,
}

impl OrderFlags {
    /// Whether neither flag is given.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.once_per.is_empty() && self.label.is_none()
    }

    /// Returns `rules` with these values in the rule at index `at`. The rest of the text stays.
    ///
    /// # Errors
    /// If a value is invalid, or does not fit the rule or the other rules.
    pub fn add_to(&self, rules: &Document, at: usize) -> Result<Document, InputError> {
        if self.is_empty() {
            return Ok(rules.clone());
        }
        self.validate()?;
        let config = rules.config()?;
        let rule = &config.rules[at];
        let mut fields = self.fields();
        if !self.once_per.is_empty() {
            if let Some(reason) = unclear_group(&config, rule) {
                return Err(InputError::whole(&rules.name, reason));
            }
            // The filter demands this field. The finding `order-numbers-guessable` then warns the user.
            if has_shared_client(rule) && rule.open_to_strangers.is_none() {
                fields.push(("open_to_strangers", false.into()));
            }
        }
        let set = |(field, value)| Change::set(format!("rules[{at}].{field}"), value);
        let changes: Vec<Change> = fields.into_iter().map(set).collect();
        let text = edit::apply(rules, &changes)?;
        if let Err(errors) = Config::from_json(text.as_bytes()) {
            let reason = format!("--once-per does not fit the rule `{}`: {errors}", rule.name);
            return Err(InputError::whole(&rules.name, reason));
        }
        Ok(Document { name: rules.name.clone(), text })
    }

    fn fields(&self) -> Vec<(&'static str, Value)> {
        let mut fields = Vec::new();
        match &self.once_per[..] {
            [] => {}
            [part] => fields.push(("once_per", json!(part))),
            parts => fields.push(("once_per", json!(parts))),
        }
        fields.extend(self.label.as_ref().map(|label| ("label", json!(label))));
        fields
    }

    /// Lets the filter's own code judge the values, in a rule that has no other mistake.
    fn validate(&self) -> Result<(), InputError> {
        // The filter would take `body:a,body:b` for one field, and reject every request.
        if self.once_per.iter().any(|part| part.contains(',')) {
            let reason = "--once-per: has a comma. Repeat the flag for each part".to_owned();
            return Err(InputError::whole(Document::COMMAND_LINE, reason));
        }
        let mut rule = json!({ "paths": ["/"], "client": { "jwt_claim": "sub" } });
        for (field, value) in self.fields() {
            rule[field] = value;
        }
        let text = json!({ "rules": [rule] }).to_string();
        Document { name: Document::COMMAND_LINE.to_owned(), text }.config().map(drop)
    }
}

/// Only the user knows whether a second rule is another way to pay the same orders, or a refund.
fn unclear_group(config: &Config, rule: &Rule) -> Option<String> {
    if rule.once_per.is_some() {
        return None;
    }
    let (other, once_per) = config.rules.iter().find_map(|it| Some((it, it.once_per.as_ref()?)))?;
    let (name, other) = (&rule.name, &other.name);
    let group = Value::from(once_per.orders.as_deref().unwrap_or(other));
    let rules = if once_per.orders.is_some() { "it" } else { "both rules" };
    Some(format!(
        "the rule `{other}` already has `once_per`, and flags cannot say whether `{name}` shares its \
         orders. Write `once_per` into the rule `{name}` yourself. If it pays the same orders, give \
         {rules} `\"orders\": {group}`. If it does something else, such as a refund, give each rule its \
         own name in `orders`"
    ))
}

/// A note for rules that do not know their orders. `takes_flags` is false if they have their own file.
#[must_use]
pub fn suggest_order(rules: &Document, takes_flags: bool) -> Option<String> {
    let config = rules.config().ok()?;
    // Events are not orders, and cannot have `once_per`.
    let lacks_order =
        |rule: &&Rule| rule.once_per.is_none() && rule.label.is_empty() && !rule.is_for_events();
    let mut names: Vec<String> =
        config.rules.iter().filter(lacks_order).map(|rule| format!("`{}`", rule.name)).collect();
    if names.len() > NAMES_MAX {
        names.truncate(NAMES_MAX);
        names.push("…".to_owned());
    }
    let noun = match names.len() {
        0 => return None,
        1 => "rule",
        _ => "rules",
    };
    let [once_per, label] = if takes_flags && config.rules.len() == 1 {
        ["--once-per body:order.id", "--label body:order.id"]
    } else {
        [r#""once_per": "body:order.id""#, r#""label": "body:order.id""#]
    };
    Some(format!(
        "under the {noun} {}, a new key can pay an order again. To prevent that, say where the order's \
         number is, as in `{once_per}`. To only find keys by that number, use `{label}`",
        names.join(", ")
    ))
}
