//! `latchkey apply`, `pause` and `resume`: makes the next revision of the files of rules that a
//! running Envoy watches. Nothing else can change while it runs.

mod folder;

use std::collections::BTreeMap;

use latchkey_core::config::{Config, Paused, REVISION_SIGN, RuleMode};
use serde_json::{Value, json};

pub use self::folder::{Split, folder_of, split};
use super::findings::difference;
use super::fit::{Wanted, check_result, place_before};
use super::request::{IntoError, IntoRequest};
use super::target::Target;
use super::{file, filter, listeners, rules};
use crate::change::drops_protection;
use crate::edit::Change;
use crate::finding::{Finding, Findings};
use crate::input::{Document, InputError};
use crate::lint::{Lint, RESTART, Severity};
use crate::node::Node;
use crate::read::Gateway;
use crate::source::{FOLDER, Source, Stub, filters_by_file};
use crate::yaml::{FILES, Yaml};

/// An Envoy's files, whose rules can change while it runs.
pub struct Installed {
    source: Source,
    /// Listeners with different rules or routes have a file each.
    pub files: Vec<RulesFile>,
}

/// A file with one Latchkey filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RulesFile {
    /// Its name in the folder.
    pub name: String,
    /// The filter's name in listeners.
    pub filter: String,
    settings: Value,
}

/// New rules that have passed the checks.
pub struct NewRules {
    /// The files with them, in the old revision. They pause the same paths, and no rule.
    pub files: Vec<RulesFile>,
    /// The rules that begin to enforce, with the names under which their requests were observed.
    pub switching: Vec<String>,
    /// The rules whose unfinished switch to enforcing ends, because they observe again.
    pub abandoned: Vec<String>,
    /// What changes, as whole sentences.
    pub reasons: Vec<String>,
    /// The findings that the old rules did not have.
    pub findings: Findings,
}

// === impl Installed ===

impl Installed {
    /// # Errors
    /// If the files are invalid, or the rules have no file of their own.
    pub fn new(envoy: &Document, resources: &[Document]) -> Result<Self, InputError> {
        let source = Source::new(envoy, resources)?;
        source.gathered()?;

        let gateway = Gateway::new(&envoy.name, &source.yaml);
        let guards = gateway.guards();
        let mut files: Vec<RulesFile> = Vec::new();
        for guard in &guards {
            let stub = source.stubs.iter().find(|stub| stub.at == guard.filter().node.path());
            let Some(Stub { name, settings: Some(settings), .. }) = stub else {
                files.clear();
                break;
            };
            if files.iter().all(|file| file.name != *name) {
                let filter = guard.filter().name().to_owned();
                files.push(RulesFile { name: name.clone(), filter, settings: settings.clone() });
            }
        }

        if files.is_empty() {
            let reason = format!(
                "it does not load its rules from the folder `{FOLDER}`, so they cannot change \
                 while Envoy runs. Run `latchkey envoy-config --into {} --write`, and {RESTART}",
                envoy.name
            );
            return Err(InputError::whole(&envoy.name, reason));
        }
        Ok(Self { source, files })
    }

    /// The address at which this machine reaches Envoy's admin endpoint.
    #[must_use]
    pub fn admin_address(&self) -> Option<String> {
        let socket = Node::root(&self.source.yaml.value).at("admin.address.socket_address")?;
        let port = socket.number("port_value").filter(|port| *port != 0)?;
        Some(match socket.text("address")? {
            "0.0.0.0" => format!("127.0.0.1:{port}"),
            "::" => format!("[::1]:{port}"),
            host if host.contains(':') => format!("[{host}]:{port}"),
            host => format!("{host}:{port}"),
        })
    }

    /// The listeners that route a rule's requests, but have no Latchkey, as a sentence names them.
    #[must_use]
    pub fn unguarded_listeners(&self) -> Vec<String> {
        let gateway = Gateway::new(&self.source.file().name, &self.source.yaml);
        let guards = gateway.guards();
        let selection = listeners::select(&gateway, &guards, &self.source, &live_request(None));
        let unguarded = selection.map(|selection| selection.unguarded).unwrap_or_default();

        let mut names: Vec<String> = unguarded.iter().map(Target::listener).collect();
        names.dedup();
        names
    }

    /// Checks `rules` against the installed ones. `despite` has the findings that the user accepts.
    ///
    /// # Errors
    /// If the rules are invalid, would lose keys, or need more than a new file of rules.
    pub fn with_rules(&self, rules: &Document, despite: &[Lint]) -> Result<NewRules, IntoError> {
        let old = self.source.gathered()?;
        let gateway = Gateway::new(&self.source.file().name, &self.source.yaml);
        let request = live_request(Some(rules.clone()));
        let (planned, mut reasons) = self.planned(&old, &request)?;
        self.ensure_only_rules_differ(&old, &planned, rules)?;

        let mut changes = Vec::new();
        let mut by_file = BTreeMap::new();
        for guard in Gateway::new(&old.file().name, &planned.yaml).guards() {
            let configuration = guard.plugin.value()["configuration"].clone();
            // The edits have moved no filter, so the paths are the same in all these sources.
            changes.push(Change::set(guard.plugin.path_of("configuration"), configuration.clone()));
            let stub = self.source.stubs.iter().find(|stub| stub.at == guard.filter().node.path());
            let shared =
                by_file.entry(stub.map(|stub| &stub.name)).or_insert(configuration.clone());
            if *shared != configuration {
                let what = "differ between listeners that have had the same rules";
                return Err(needs_into(&old, rules, what).into());
            }
        }

        let mut findings = check_result(&old, &old.changed(&changes)?, Wanted::AllFindings)?;
        let known = check_result(&old, &old, Wanted::AllFindings)?;
        let known = findings.take(|new| known.all().iter().any(|old| is_same_finding(old, new)));
        findings.relocate(|place| place_before(&gateway, &request, place));

        for Finding { lint, what, .. } in findings.take(|finding| despite.contains(&finding.lint)) {
            let reason = format!("accepted[{}]: {what}", lint.id());
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }
        if known.iter().any(|finding| finding.severity() == Severity::Error) {
            let name = &old.file().name;
            reasons.push(format!("{name} has errors. See `latchkey check --envoy {name}`"));
        }

        let mut refusals = Findings::default();
        for finding in findings.take(is_refusal) {
            refusals.push(finding);
        }
        if !refusals.all().is_empty() {
            return Err(IntoError::Refused(Box::new(refusals)));
        }

        // Only `resume` ends the pause of a path, whatever the new rules say.
        let mut files = Vec::new();
        let abandoned = Vec::from_iter(std::mem::take(&mut findings.abandoned));
        let mut switching = std::mem::take(&mut findings.enforced);
        for file in &self.files {
            let Paused { paths, rules, .. } = file.config()?.paused;
            let mut new = file.clone();
            new.settings["config"]["configuration"] = by_file[&Some(&file.name)].clone();
            files.push(new.pausing(&paths, &[])?);

            // An interrupted switch goes on if any of its rules is still to enforce.
            let mut enforcing =
                new.config()?.rules.into_iter().filter(|rule| rule.mode == RuleMode::Enforce);
            if !switching.is_empty() || enforcing.any(|rule| rules.contains(&rule.name)) {
                switching.extend(rules.into_iter().filter(|rule| !abandoned.contains(rule)));
            }
        }
        let switching = Vec::from_iter(switching);
        Ok(NewRules { files, switching, abandoned, reasons, findings })
    }

    /// The `old` configuration after `--into`, and the reasons.
    fn planned(
        &self,
        old: &Source,
        request: &IntoRequest,
    ) -> Result<(Source, Vec<String>), IntoError> {
        let gateway = Gateway::new(&self.source.file().name, &self.source.yaml);
        let edits = file::edit(&gateway, &self.source, request, None)?.edits;
        Ok((old.changed(&edits.changes)?, edits.reasons))
    }

    /// Fails if the new rules make `--into` change anything but the rules.
    fn ensure_only_rules_differ(
        &self,
        old: &Source,
        planned: &Source,
        rules: &Document,
    ) -> Result<(), InputError> {
        // What `--into` would change under the old rules too is no reason to refuse.
        let refreshed = self.planned(old, &live_request(None)).map(|(source, _)| source);
        let needed = without_rules(planned)?;
        let present = without_rules(refreshed.as_ref().unwrap_or(old))?;

        let filters = |source: &Source| -> Vec<String> {
            let gateway = Gateway::new(&source.file().name, &source.yaml);
            gateway.guards().iter().map(|guard| guard.filter().node.path().to_owned()).collect()
        };
        let what = match difference(&Node::root(&present), &needed) {
            Some(path) if path.contains(".vm_config.") => {
                "need a new variable, and so a new VM, which would cut off running requests"
                    .to_owned()
            }
            Some(path) => {
                let line = self.source.yaml.line(&path).map(|line| format!(" near line {line}"));
                let file = self.source.yaml.file_of(&path).unwrap_or(&old.file().name);
                format!("also need a change of {file}{}", line.unwrap_or_default())
            }
            None if filters(planned) != filters(old) => {
                "need Latchkey in another place among your filters".to_owned()
            }
            None => return Ok(()),
        };

        Err(needs_into(old, rules, &what))
    }
}

/// `what` says why the new `rules` need more than a new file.
fn needs_into(source: &Source, rules: &Document, what: &str) -> InputError {
    let reason = format!(
        "these rules {what}. Run `latchkey envoy-config --into {} --config {} --write`, and \
         {RESTART}",
        source.file().name,
        rules.name
    );
    InputError::whole(&rules.name, reason)
}

fn live_request(rules: Option<Document>) -> IntoRequest {
    IntoRequest { is_live: true, ..IntoRequest::for_same_listeners(rules) }
}

/// Errors refuse a change, and so does each warning that says that a stored key stops counting.
fn is_refusal(finding: &Finding) -> bool {
    finding.lint.severity() == Severity::Error
        || (drops_protection(finding) && finding.lint != Lint::ProtectionDropped)
}

fn is_same_finding(one: &Finding, other: &Finding) -> bool {
    (one.lint, one.severity(), &one.what, &one.place.path)
        == (other.lint, other.severity(), &other.what, &other.place.path)
}

fn without_rules(source: &Source) -> Result<Value, InputError> {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let guards = gateway.guards();
    let removals = guards.iter().map(|guard| Change::remove(guard.plugin.path_of("configuration")));
    Ok(source.changed(&removals.collect::<Vec<_>>())?.yaml.value)
}

// === impl RulesFile ===

impl RulesFile {
    /// The files that Envoy has read, by its `/config_dump`. It may have rejected them.
    #[must_use]
    pub fn all_in(dump: &Value) -> Vec<Self> {
        let files = filters_by_file(dump).into_iter();
        let file = |(name, filter): (&str, &Value)| Self {
            name: name.to_owned(),
            filter: filter["name"].as_str().unwrap_or_default().to_owned(),
            settings: filter["typed_config"].clone(),
        };
        files.filter(|(name, _)| name.starts_with(folder::RULES_STEM)).map(file).collect()
    }

    /// # Errors
    /// If this is no file of rules.
    pub fn read(file: &Document) -> Result<Self, InputError> {
        let yaml =
            Yaml::read(&file.text).map_err(|error| InputError::whole(&file.name, error.reason))?;
        let found = Self::all_in(&json!({ FILES: [yaml.value] })).pop();
        let reason = "Latchkey has not written this file";
        found.ok_or_else(|| InputError::whole(&file.name, reason.to_owned()))
    }

    /// The rules, as the filter gets them.
    #[must_use]
    pub fn rules(&self) -> &str {
        self.settings["config"]["configuration"]["value"].as_str().unwrap_or_default()
    }

    fn document(&self) -> Document {
        Document { name: format!("{FOLDER}/{}", self.name), text: self.rules().to_owned() }
    }

    /// # Errors
    /// If the rules are invalid.
    pub fn config(&self) -> Result<Config, InputError> {
        self.document().config()
    }

    /// The file's whole text.
    ///
    /// # Errors
    /// Only if it cannot be written as YAML.
    pub fn text(&self) -> Result<String, InputError> {
        Ok(folder::filter_file(&self.name, &self.filter, &self.settings)?.text)
    }

    /// The file with these `paths` and `rules` in its field `paused`.
    ///
    /// # Errors
    /// If a path is invalid.
    pub fn pausing(&self, paths: &[String], rules: &[String]) -> Result<Self, InputError> {
        let mut paused = json!({});
        for (field, names) in [("paths", paths), ("rules", rules)] {
            if !names.is_empty() {
                paused[field] = names.into();
            }
        }

        // The field always comes last, so that equal rules have one text on all gateways.
        let mut document = rules::changed(&self.document(), &[Change::remove("paused")])?;
        if paused != json!({}) {
            document = rules::changed(&document, &[Change::set("paused", paused)])?;
        }
        document.config()?;

        let mut file = self.clone();
        file.settings["config"]["configuration"] = filter::configuration(&document);
        Ok(file)
    }

    /// These rules as the revision after `old`. Envoy skips a file that it has seen before.
    #[must_use]
    pub fn after(mut self, old: &Self) -> Self {
        let root_id = old.settings["config"]["root_id"].as_str().unwrap_or_default();
        let (stem, revision) = root_id.split_once(REVISION_SIGN).unwrap_or((root_id, ""));
        let next = revision.parse::<u64>().unwrap_or_default().wrapping_add(1);
        self.settings["config"]["root_id"] = format!("{stem}{REVISION_SIGN}{next}").into();
        self
    }

    /// Whether both have the same name, the same rules and the same VM.
    #[must_use]
    pub fn runs_like(&self, other: &Self) -> bool {
        // A dump hides the values of variables, and spells other fields in its own way.
        let fields = ["/vm_id", "/code/local/filename", "/environment_variables/host_env_keys"];
        let [own, others] = [self, other].map(|file| &file.settings["config"]["vm_config"]);
        (&self.name, self.rules()) == (&other.name, other.rules())
            && fields.iter().all(|field| own.pointer(field) == others.pointer(field))
    }

    /// Whether both are the same revision.
    #[must_use]
    pub fn is_revision(&self, other: &Self) -> bool {
        self.runs_like(other)
            && self.settings["config"]["root_id"] == other.settings["config"]["root_id"]
    }
}
