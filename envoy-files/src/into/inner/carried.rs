//! `envoy-config --into`: passes values that only the client's listener (the *first*) knows to the
//! internal listener, in request headers. The filters that add and remove these headers are the
//! *carriers*.
//!
//! Suppose that a route sets `x-user` to `%DYNAMIC_METADATA(…:sub)%`. A filter before Latchkey
//! removes the client's `latchkey-carried-1`, and writes the claim into that header. The internal
//! listener moves the header into its filter state, which its copy of the route reads. A filter
//! after Latchkey removes the header from all other requests. So no client can set it, and no
//! service sees it.

use serde_json::{Value, json};

use super::draining;
use super::mutations::{header_mutation, overwrite};
use super::responses::Responses;
use crate::execution::{Source, replace_commands};
use crate::into::obstacles::SUBSETS;
use crate::read::{CARRIER_AFTER, CARRIER_BEFORE};

const FILTERS: &str = "type.googleapis.com/envoy.extensions.filters.http";

/// Under LDS, this header tells which version of the carrier has set the others.
const DIGEST: &str = "latchkey-carried-digest";

/// What the internal listener does with a carried value.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Purpose {
    /// Format strings read it from the filter state.
    Format,
    /// Routes match its header.
    Route,
    /// It becomes the address of the client.
    Address,
    /// It becomes this request header.
    Header(&'static str),
    /// It becomes this key of the metadata that chooses a subset.
    Subset(String),
}

/// The commands that the first listener evaluates, each with its purpose.
#[derive(Default)]
pub(super) struct Carried {
    /// The value at index 0 travels in `latchkey-carried-1`, and so on.
    values: Vec<(String, Purpose)>,
    /// The value of [`DIGEST`].
    digest: Option<String>,
}

/// The filters on both sides of Latchkey.
#[derive(Clone, Default)]
pub(in crate::into) struct Carriers {
    pub(in crate::into) before: Option<Value>,
    pub(in crate::into) after: Option<Value>,
}

impl Carried {
    /// Returns a format string that gives the same text in the internal listener.
    pub(super) fn format(&mut self, format: &str) -> String {
        replace_commands(format, |command| {
            if command.source() != Source::FirstListener {
                return None;
            }
            let header = self.add(command.text.to_owned(), Purpose::Format);
            Some(format!("%FILTER_STATE({header}:PLAIN)%"))
        })
    }

    /// Returns the header with the name of the route that the first listener chose.
    pub(super) fn route(&mut self) -> String {
        self.add("%ROUTE_NAME%".to_owned(), Purpose::Route)
    }

    /// Returns the header with the weighted cluster that the first listener chose at random.
    pub(super) fn cluster(&mut self) -> String {
        self.add("%UPSTREAM_CLUSTER_RAW%".to_owned(), Purpose::Route)
    }

    /// Carries the client's IP address.
    pub(super) fn address(&mut self) {
        self.add("%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%".to_owned(), Purpose::Address);
    }

    /// Carries a header that the filter's call leaves out.
    pub(super) fn header(&mut self, name: &'static str) {
        self.add(format!("%REQ({name})%"), Purpose::Header(name));
    }

    /// Carries the metadata `key` by which a filter chooses a subset of a cluster's hosts.
    pub(super) fn subset(&mut self, key: &str) {
        self.add(format!("%DYNAMIC_METADATA({SUBSETS}:{key})%"), Purpose::Subset(key.to_owned()));
    }

    /// Carries a digest of what all other headers mean, unless there are none. So call this last.
    /// Returns the route that refuses a call with another digest.
    pub(super) fn seal(&mut self) -> Value {
        let commands: Vec<&str> = self.values.iter().map(|(command, _)| command.as_str()).collect();
        self.digest = (!commands.is_empty()).then(|| draining::stable_name(&commands.join("\n")));
        draining::refuse_other_than(DIGEST, self.digest.as_deref())
    }

    /// Carries the value of `command`, if it is new, and returns the name of its header.
    fn add(&mut self, command: String, purpose: Purpose) -> String {
        let value = (command, purpose);
        if let Some(index) = self.values.iter().position(|known| *known == value) {
            return header_name(index);
        }

        self.values.push(value);
        header_name(self.values.len() - 1)
    }

    fn removals(&self) -> Vec<Value> {
        let digest = self.digest.as_ref().map(|_| DIGEST.to_owned());
        let headers = (0..self.values.len()).map(header_name).chain(digest);
        headers.map(|header| json!({ "remove": header })).collect()
    }

    /// Makes the internal listener's connection manager use the values, and remove their headers.
    pub(super) fn restore(&self, manager: &mut Value) {
        let mut states = Vec::new();
        let mut subsets = Vec::new();
        let mut mutations = Vec::new();
        for (index, (_, purpose)) in self.values.iter().enumerate() {
            let header = header_name(index);
            let value = format!("%REQ({header})%");
            match purpose {
                Purpose::Format => states.push(json!({
                    "object_key": header,
                    "factory_key": "envoy.string",
                    "skip_if_empty": true,
                    "format_string": {
                        "omit_empty_values": true,
                        "text_format_source": { "inline_string": value },
                    },
                })),
                Purpose::Route => {}
                Purpose::Address => {
                    manager["original_ip_detection_extensions"] = address_detection(&header)
                }
                Purpose::Header(name) => mutations.push(overwrite(name, &value)),
                Purpose::Subset(key) => subsets.push(json!({
                    "header": header,
                    "on_header_present": { "metadata_namespace": SUBSETS, "key": key },
                })),
            }
        }

        mutations.extend(self.removals());

        let mut filters = Vec::new();
        if !states.is_empty() {
            let config = json!({
                "@type": format!("{FILTERS}.set_filter_state.v3.Config"),
                "on_request_headers": states,
            });
            filters.push(json!({ "name": "latchkey_carried_state", "typed_config": config }));
        }
        if !subsets.is_empty() {
            let config = json!({
                "@type": format!("{FILTERS}.header_to_metadata.v3.Config"),
                "request_rules": subsets,
            });
            filters.push(json!({ "name": "latchkey_carried_subsets", "typed_config": config }));
        }
        filters.extend(header_mutation("latchkey_carried_headers", mutations, Vec::new()));

        if let Some(all) = manager["http_filters"].as_array_mut() {
            all.splice(..0, filters);
        }
    }
}

impl Carriers {
    pub(super) fn new(carried: &Carried, responses: &Responses) -> Self {
        // Envoy skips an empty value, so an overwrite alone would leave the client's header.
        let mut requests = carried.removals();
        for (index, (command, _)) in carried.values.iter().enumerate() {
            requests.push(overwrite(&header_name(index), command));
        }
        requests.extend(carried.digest.iter().map(|digest| overwrite(DIGEST, digest)));
        Self {
            before: header_mutation(CARRIER_BEFORE, requests, responses.restorations()),
            after: header_mutation(CARRIER_AFTER, carried.removals(), Vec::new()),
        }
    }
}

/// The name must not begin with `x-latchkey-`, because the filter's call drops all such headers.
fn header_name(index: usize) -> String {
    format!("latchkey-carried-{}", index + 1)
}

fn address_detection(header: &str) -> Value {
    json!([{
        "name": "envoy.http.original_ip_detection.custom_header",
        "typed_config": {
            "@type": "type.googleapis.com/envoy.extensions.http.original_ip_detection.custom_header.v3.CustomHeaderConfig",
            "header_name": header,
        },
    }])
}
