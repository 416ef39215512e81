//! A filter before or after a change.

use latchkey_core::config::Config;
use serde_json::Value;

use super::routing::Routing;
use crate::checks::{Embedded, embedded};
use crate::finding::Place;
use crate::input::{Document, InputError};
use crate::read::{Gateway, Guard};

/// A filter's configuration, and what is known of its surroundings.
pub(super) struct Version<'a> {
    pub(super) config: Config,
    /// The configuration without defaults.
    pub(super) written: Value,
    /// The place of a field.
    pub(super) place: Box<dyn Fn(&str) -> Place + 'a>,
    pub(super) guard: Option<Guard<'a>>,
    pub(super) routing: Option<Routing<'a>>,
}

impl<'a> Version<'a> {
    fn new(config: Config, text: &str, place: impl Fn(&str) -> Place + 'a) -> Self {
        let written = serde_json::from_str(text).unwrap_or_default();
        Self { config, written, place: Box::new(place), guard: None, routing: None }
    }

    pub(super) fn of_file(file: &'a Document) -> Result<Self, InputError> {
        Ok(Self::new(file.config()?, &file.text, file.places()))
    }

    /// The filters that run in Envoy. `file` replaces their configurations.
    pub(super) fn all_in(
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
            Ok(Self { routing: Routing::new(gateway, &guard), guard: Some(guard), ..version })
        };
        gateway.guards().into_iter().filter(|it| gateway.may_run(it)).map(read).collect()
    }

    /// The positions of the filters in `news` that get this one's requests.
    pub(super) fn successors(&self, news: &[Self], gateway: Option<&Gateway<'_>>) -> Vec<usize> {
        let Some((old, gateway)) = self.guard.as_ref().zip(gateway) else {
            return (0..news.len()).collect();
        };
        // The most similar listener may have no filter now.
        let best = gateway.managers.iter().map(|it| it.similarity(old.manager)).max();
        let guards = news.iter().enumerate().filter_map(|(at, it)| Some((at, it.guard.as_ref()?)));
        let (named, others): (Vec<_>, Vec<_>) = guards
            .filter(|(_, it)| Some(it.manager.similarity(old.manager)) == best)
            .partition(|(_, it)| it.filter().name() == old.filter().name());
        let chosen = if named.is_empty() { others } else { named };
        chosen.into_iter().map(|(at, _)| at).collect()
    }
}
