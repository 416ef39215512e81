//! `envoy-config --into --write`: moves the settings of our filters out of the user's file, into a
//! folder next to it. Envoy loads them from there by ECDS, so the rules can change while it runs.
//!
//! Envoy takes one filter from each file. Settings from `--into` can need a new Wasm VM, which would
//! cut off a running Envoy's requests. So new settings always get a new file, which Envoy reads only
//! after a restart. Only `apply` and `pause` change a file.
//!
//! If the filter in a file cannot start, as without its secret, Envoy starts anyway and answers
//! 500. So each Latchkey filter gets a *stand-in* in the user's own file. The stand-in checks the
//! secrets' variables, and its failure keeps Envoy from starting.

use std::collections::BTreeMap;
use std::path::Path;

use latchkey_core::config::{REVISION_SIGN, STAND_IN_ROOT};
use serde_json::{Value, json};

use crate::edit::{self, Change};
use crate::finding::{Findings, Place};
use crate::input::{Document, InputError};
use crate::into::inner::short_digest;
use crate::read::{EXECUTE_CLUSTER, Filter, Gateway, Guard, RESTORE, is_generated};
use crate::removal;
use crate::source::{Source, filters_by_file};

/// How the name of a file of rules begins.
pub(super) const RULES_STEM: &str = "rules-";

/// The user's files with stubs in place of our filters' settings.
#[derive(Clone, Debug)]
pub struct Split {
    /// Envoy's own file.
    pub text: String,
    /// Its files of resources.
    pub resources: Vec<Document>,
    /// The files for the folder, by their names there.
    pub filter_files: Vec<Document>,
}

/// The folder from which this configuration loads our filters, as Envoy sees it.
#[must_use]
pub fn folder_of(envoy: &Document, resources: &[Document]) -> Option<String> {
    Some(Source::new(envoy, resources).ok()?.stubs.first()?.folder.clone())
}

/// Moves our filters' settings into files, which Envoy finds in `folder`. The `findings` get their
/// new lines. `None` if files next to this one would not reach Envoy.
///
/// # Errors
/// If the configuration is invalid.
pub fn split(
    envoy: &Document,
    resources: &[Document],
    folder: &str,
    findings: &mut Findings,
) -> Result<Option<Split>, InputError> {
    let whole = Source::new(envoy, resources)?;
    let gateway = Gateway::new(&envoy.name, &whole.yaml);
    let mut guards = gateway.guards();
    guards.retain(|guard| plugin_settings(guard).is_some());
    if guards.is_empty() || whole.is_in_config_map() || gateway.has_served_listeners() {
        return Ok(None);
    }

    let mut files = Files { folder, by_name: BTreeMap::new(), changes: Vec::new() };
    let installed = filters_by_file(&whole.yaml.value);
    for guard in &guards {
        files.add_rules(guard, &envoy.name, &installed);
    }
    for manager in &gateway.managers {
        let helpers = manager.filters.iter().filter(|filter| {
            is_generated(&manager.listener) && [EXECUTE_CLUSTER, RESTORE].contains(&filter.name())
        });
        for helper in helpers {
            files.add_helper(helper);
        }
    }

    let named = whole.changed(&name_node(&gateway))?;
    let new = removal::with_record(&whole, named)?.changed(&files.changes)?;
    findings.relocate(|place| {
        // A field of the embedded rules has the path "PATH IN ENVOY'S FILE: FIELD".
        let path = place.path.split(": ").next().unwrap_or_default();
        Place { line: new.yaml.line(path).or(place.line), ..place.clone() }
    });

    let mut filter_files = Vec::new();
    for (name, (filter, settings)) in &files.by_name {
        filter_files.push(filter_file(name, filter, settings)?);
    }
    Ok(Some(Split {
        text: new.file().text.clone(),
        resources: new.files[1..].to_vec(),
        filter_files,
    }))
}

/// The file `name`, with the `settings` of the filter that listeners call `filter`.
pub(super) fn filter_file(
    name: &str,
    filter: &str,
    settings: &Value,
) -> Result<Document, InputError> {
    let kind = "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig";
    let resource = json!({ "@type": kind, "name": filter, "typed_config": settings });
    let text = format!("# Latchkey generated this file. Do not edit it.\nversion_info: {name}\n");
    let empty = Document { name: name.to_owned(), text };
    let text = edit::apply(&empty, &[Change::append("resources", resource).compact()])?;
    Ok(Document { text, ..empty })
}

/// The `typed_config` of a Latchkey filter, if it is written as we write it.
fn plugin_settings<'a>(guard: &Guard<'a>) -> Option<&'a Value> {
    let settings = guard.filter().node.value().get("typed_config")?;
    let is_plain = guard.filter().kind == "Wasm" && settings.pointer("/config/vm_config").is_some();
    is_plain.then_some(settings)
}

/// ECDS needs a `node`. The id is the name that a gateway has without one.
fn name_node(gateway: &Gateway<'_>) -> Vec<Change> {
    let Some(bootstrap) = &gateway.bootstrap else { return Vec::new() };
    if bootstrap.get("node").is_none() {
        return vec![Change::set("node", json!({ "id": "envoy", "cluster": "envoy" })).compact()];
    }
    let missing =
        ["node.id", "node.cluster"].into_iter().filter(|field| bootstrap.at(field).is_none());
    missing.map(|field| Change::set(field, "envoy")).collect()
}

/// The planned files, and the changes that put stubs in their filters' places.
struct Files<'a> {
    folder: &'a str,
    /// The name and the settings of the filter in each file.
    by_name: BTreeMap<String, (String, Value)>,
    changes: Vec<Change>,
}

impl Files<'_> {
    /// The filter keeps its `installed` file if its settings are the same. Otherwise it gets a name
    /// that follows from its settings and the `bootstrap`, since several can share a directory.
    fn add_rules(
        &mut self,
        guard: &Guard<'_>,
        bootstrap: &str,
        installed: &BTreeMap<&str, &Value>,
    ) {
        let mut settings = without_root_id(plugin_settings(guard).unwrap_or(&Value::Null));
        let filter = guard.filter().name();
        let kept = installed.iter().find(|(_, old)| {
            old["name"] == filter && without_root_id(&old["typed_config"]) == settings
        });

        let name = if let Some((name, old)) = kept {
            settings = old["typed_config"].clone();
            (*name).to_owned()
        } else {
            let bootstrap = Path::new(bootstrap).file_name().unwrap_or_default().to_string_lossy();
            // After `apply`, a file no longer has the rules that gave it its name, so those rules
            // must not get that name again. `root_id` counts each `apply`, and makes the name new.
            let revisions: Vec<_> =
                installed.values().map(|old| &old["typed_config"]["config"]["root_id"]).collect();
            let origin = json!([bootstrap, filter, settings, revisions]);

            let stem = format!("{RULES_STEM}{}", short_digest(&origin.to_string()));
            settings["config"]["root_id"] = format!("{stem}{REVISION_SIGN}1").into();
            format!("{stem}.yaml")
        };

        let mut stub = self.stub(&name, &settings);
        // Kubernetes changes a ConfigMap by renaming a link in its folder.
        stub["config_source"]["path_config_source"]["watched_directory"]["path"] =
            self.folder.into();
        stub["default_config"] = stand_in(guard, &settings);
        self.add(guard.filter(), name, settings, stub);
    }

    fn add_helper(&mut self, filter: &Filter<'_>) {
        let Some(settings) = filter.node.value().get("typed_config") else { return };
        let stem = filter.name().trim_start_matches("latchkey_");
        let name = format!("{stem}-{}.yaml", short_digest(&settings.to_string()));
        let stub = self.stub(&name, settings);
        self.add(filter, name, settings.clone(), stub);
    }

    /// The `config_discovery` for the file `name`.
    fn stub(&self, name: &str, settings: &Value) -> Value {
        let source = json!({ "path_config_source": { "path": format!("{}/{name}", self.folder) } });
        json!({ "config_source": source, "type_urls": [settings["@type"]] })
    }

    fn add(&mut self, filter: &Filter<'_>, name: String, settings: Value, stub: Value) {
        self.changes.push(Change::remove(filter.node.path_of("typed_config")));
        self.changes.push(Change::set(filter.node.path_of("config_discovery"), stub).compact());
        self.by_name.insert(name, (filter.name().to_owned(), settings));
    }
}

fn without_root_id(settings: &Value) -> Value {
    let mut settings = settings.clone();
    settings["config"]["root_id"] = Value::Null;
    settings
}

/// The filter that Envoy starts before it has read the file. It has the same VM.
fn stand_in(guard: &Guard<'_>, settings: &Value) -> Value {
    let token = guard.config().and_then(|config| config.state.token_env);
    let mut secrets = guard.variables();
    secrets.retain(|name| token.as_deref() != Some(name));
    // The filter reads this as the names of the variables to check: `SECRET_1 SECRET_2;TOKEN`.
    let variables = format!("{};{}", secrets.join(" "), token.unwrap_or_default());

    let kind = "type.googleapis.com/google.protobuf.StringValue";
    let config = json!({
        "root_id": STAND_IN_ROOT,
        "configuration": { "@type": kind, "value": variables },
        "vm_config": settings["config"]["vm_config"],
    });
    json!({ "@type": settings["@type"], "config": config })
}
