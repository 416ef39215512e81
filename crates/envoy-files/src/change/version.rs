//! Loads one Latchkey filter's configuration with its listener's routes, as a `Version`.
//! `latchkey check --against` pairs each old version with the new versions that get its requests.

use latchkey_core::config::{ClientName, Config};
use serde_json::Value;

use crate::checks::{Embedded, embedded};
use crate::finding::Place;
use crate::input::{Document, InputError};
use crate::read::{Gateway, Guard, Routing};

/// A filter's configuration, and what is known of its surroundings.
pub(crate) struct Version<'a> {
    pub(crate) config: Config,
    /// The JSON as the user wrote it, with only the defaults that `write_defaults` adds.
    pub(crate) written: Value,
    /// The place of a field.
    pub(crate) place: Box<dyn Fn(&str) -> Place + 'a>,
    /// Envoy's configuration. `None` for a file that stands alone.
    pub(crate) gateway: Option<&'a Gateway<'a>>,
    /// The filter's place in Envoy's configuration. `None` for a file that stands alone.
    pub(crate) guard: Option<Guard<'a>>,
    /// Its listener's routes. `None` if the input does not have them.
    pub(crate) routing: Option<Routing<'a>>,
}

impl<'a> Version<'a> {
    fn new(config: Config, text: &str, place: impl Fn(&str) -> Place + 'a) -> Self {
        let mut written = serde_json::from_str(text).unwrap_or_default();
        write_defaults(&config, &mut written);
        Self { config, written, place: Box::new(place), gateway: None, guard: None, routing: None }
    }

    pub(crate) fn of_file(file: &'a Document) -> Result<Self, InputError> {
        Ok(Self::new(file.config()?, &file.text, file.places()))
    }

    /// The filters that run in Envoy. `file` replaces their configurations.
    pub(crate) fn all_in(
        gateway: &'a Gateway<'a>,
        document: &Document,
        file: Option<&'a Document>,
    ) -> Result<Vec<Self>, InputError> {
        let read = |guard: Guard<'a>| {
            let listener = guard.manager.listener_name();
            let version = match (file, embedded(&guard, document)?) {
                (Some(file), _) => Self::of_file(file)?,
                (None, Some(Embedded { at, text, config })) => {
                    Self::new(config, &text.clone(), move |field| {
                        gateway.place_within(&at, &text, field, listener)
                    })
                }
                (None, None) => {
                    return Err(InputError::unconfigured(document, guard.plugin.path()));
                }
            };
            let routing = Routing::new(gateway, &guard);
            Ok(Self { gateway: Some(gateway), routing, guard: Some(guard), ..version })
        };
        gateway.guards().into_iter().filter(|guard| gateway.may_run(guard)).map(read).collect()
    }

    /// The indexes of the filters in `news` that get this old filter's requests: those in the most
    /// similar connection manager of the new `gateway`, and among them those of the same name, if
    /// there are any. All of them if either side lacks Envoy's file.
    pub(crate) fn successors(&self, news: &[Self], gateway: Option<&Gateway<'_>>) -> Vec<usize> {
        let (Some(old), Some(gateway)) = (&self.guard, gateway) else {
            return (0..news.len()).collect();
        };

        // Search all connection managers, because the most similar one may have lost its Latchkey
        // filter.
        let best = gateway.managers.iter().map(|manager| manager.similarity(old.manager)).max();
        let guards = news
            .iter()
            .enumerate()
            .filter_map(|(index, version)| Some((index, version.guard.as_ref()?)));
        let (named, others): (Vec<_>, Vec<_>) = guards
            .filter(|(_, new)| Some(new.manager.similarity(old.manager)) == best)
            .partition(|(_, new)| new.filter().name() == old.filter().name());
        let chosen = if named.is_empty() { others } else { named };
        chosen.into_iter().map(|(index, _)| index).collect()
    }
}

/// Writes out the default namespace and fixed client. Keys are stored under them, so a fix in
/// `previous` needs them.
fn write_defaults(config: &Config, written: &mut Value) {
    let Some(fields) = written.as_object_mut() else { return };
    fields.insert("namespace".to_owned(), config.namespace.as_str().into());
    let rules = fields.get_mut("rules").and_then(Value::as_array_mut).into_iter().flatten();
    for (fields, rule) in rules.zip(&config.rules) {
        if let ClientName::Fixed(name) = &rule.client.name
            && fields.is_object()
            && fields["client"].is_null()
        {
            fields["client"] = serde_json::json!({ "fixed": name });
        }
    }
}
