//! `latchkey envoy-config --into`: prints, shows or writes a user's file with Latchkey in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use latchkey_core::config::{DEFAULT_RULE, NO_RULE};
use latchkey_core::request::misses::is_words;
use latchkey_envoy_files::{
    Document, Fitted, IntoError, IntoRequest, OrderFlags, Output, RESTART, brief, human,
    read_resources, secret_variables,
};
use serde_json::{Value, json};
use similar::TextDiff;

use super::pairing::{self, Pairing, Replacement};
use super::replace::{overwrite, replace};
use super::{EnvoyConfigArguments, as_lines, files};
use crate::commands::shared::terminal;
use crate::embedded::FILTER_FILE;
use crate::environment::{self, hide_from_git};
use crate::output::print_aside;

/// The exit code if Latchkey cannot be added safely.
const EXIT_REFUSED: u8 = 1;

/// After this time, a diff is still right but may be longer than needed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(5);

/// The flags that give rules.
const NEW_RULES: [&str; 7] =
    ["path", "exact", "config", "once_per", "label", "one_at_a_time", "credential"];

/// The other flags that need a filter to stay.
const SETTINGS: [&str; 12] = [
    "on_store_loss",
    "timeout_ms",
    "client_header_set_by",
    "observe",
    "enforce",
    "attached",
    "state",
    "state_tls",
    "filter",
    "files",
    "remove_path",
    "remove_rule",
];

/// One of the user's files.
struct UsersFile {
    path: PathBuf,
    old: Document,
    new: String,
}

/// The arguments for a configuration that exists.
#[derive(Args, Debug)]
#[command(next_help_heading = "Your own Envoy")]
#[group(requires = "into")]
#[group(conflicts_with_all = ["platform", "listen", "upstream", "no_authentication"])]
pub(super) struct IntoArguments {
    /// Add Latchkey to this Envoy configuration, or update it there. `-` reads standard input
    #[arg(long, value_name = "FILE")]
    pub(super) into: Option<PathBuf>,

    /// Guard requests whose path starts with this. A template such as /carts/{cart}/complete must match
    /// the whole path. Repeat it for more paths
    #[arg(long, value_name = "PREFIX", requires = "client", conflicts_with = "config")]
    path: Vec<String>,

    /// Match each --path exactly, instead of as a prefix
    #[arg(long, requires = "path", conflicts_with = "config")]
    exact: bool,

    /// Identify clients by this claim of the JWT that Envoy has verified, such as sub
    #[arg(long, value_name = "CLAIM")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_jwt_claim: Option<String>,

    /// Identify clients by this header, which your authentication filter or your proxy sets
    #[arg(long, value_name = "HEADER")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_header: Option<String>,

    /// Identify clients by the first URI SAN of the certificate that Envoy has verified
    #[arg(long, group = "client", requires = "path", conflicts_with = "config")]
    client_uri_san: bool,

    /// All callers are one client with this name, and can get each other's responses
    #[arg(long, value_name = "NAME")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_fixed: Option<String>,

    /// Only observe requests, and enforce nothing yet
    #[arg(long)]
    observe: bool,

    /// Switch all rules to enforce, including those in observe mode
    #[arg(long, conflicts_with = "observe")]
    enforce: bool,

    /// Use attached mode: send requests on the client's own stream. A client that disconnects then leaves
    /// a stuck key
    #[arg(long)]
    attached: bool,

    /// Change only the listener with this name
    #[arg(long, value_name = "NAME")]
    listener: Option<String>,

    /// A file from which Envoy loads listeners or clusters, such as lds.yaml. Repeat it for more
    #[arg(long, value_name = "FILE")]
    resources: Vec<PathBuf>,

    /// Let new rules leave out requests that are guarded now. Their retries then run again
    #[arg(long)]
    stop_guarding: bool,

    /// Remove this path from its rule. Its retries then run again
    #[arg(long, value_name = "PATH", conflicts_with_all = NEW_RULES)]
    remove_path: Vec<String>,

    /// Remove this rule. Its retries then run again
    #[arg(long, value_name = "NAME", conflicts_with_all = NEW_RULES)]
    remove_rule: Vec<String>,

    /// Remove Latchkey from the file, or from --listener. Every retry then runs again
    #[arg(long, conflicts_with_all = NEW_RULES, conflicts_with_all = SETTINGS)]
    remove: bool,

    /// Print what would change, and write nothing
    #[arg(long, conflicts_with_all = ["write", "files"])]
    diff: bool,
}

impl IntoArguments {
    /// The filter's configuration that --path and a client's flag stand for.
    fn rules(&self, envoy: &Document) -> Option<Document> {
        let name = rule_name(self.path.first()?, envoy);
        // --credential keeps this client, and --one-at-a-time removes it.
        let client = self.client().unwrap_or_else(|| json!({ "fixed": OrderFlags::SHARED_CLIENT }));
        // An existing rule takes only the paths and the client.
        let rule = json!({ "name": name, "paths": self.path, "client": client, "on_conflict": { "wait": {} } });
        let rules = json!({ "rules": [rule] });
        Some(Document { name: Document::COMMAND_LINE.to_owned(), text: format!("{rules:#}\n") })
    }

    fn client(&self) -> Option<Value> {
        if let Some(claim) = &self.client_jwt_claim {
            Some(json!({ "jwt_claim": claim }))
        } else if let Some(header) = &self.client_header {
            Some(json!({ "header": header }))
        } else if let Some(name) = &self.client_fixed {
            Some(json!({ "fixed": name }))
        } else {
            self.client_uri_san.then(|| json!({ "uri_san": true }))
        }
    }
}

/// # Errors
/// Why a file cannot be read or written. The user's file is unchanged then.
pub(super) fn run(file: &Path, arguments: &EnvoyConfigArguments) -> Result<Output, String> {
    let flags = &arguments.existing;
    let old = read(file, arguments.write)?;
    let resources = read_resources(file, &old, &flags.resources).map_err(|it| it.to_string())?;
    let (paths, resources): (Vec<_>, Vec<_>) = resources.into_iter().unzip();
    let olds = [vec![old.clone()], resources.clone()].concat();
    let users_files = |text: &str, resources: &[Document]| -> Vec<UsersFile> {
        let paths = [file.to_owned()].into_iter().chain(paths.clone());
        let news = [text].into_iter().chain(resources.iter().map(|it| it.text.as_str()));
        let all = paths.zip(olds.clone()).zip(news);
        all.map(|((path, old), new)| UsersFile { path, old, new: new.to_owned() }).collect()
    };
    if flags.remove {
        return match latchkey_envoy_files::remove(&old, &resources, flags.listener.as_deref()) {
            Ok(new) => {
                let files = users_files(&new.text, &new.resources);
                ensure_printable(&files, arguments)?;
                finish(&files, arguments, new.reasons, RESTART)
            }
            Err(error) => refuse(error, &format!("take Latchkey out of {}", old.name)),
        };
    }

    let mut request = request(arguments, &old, resources)?;
    let mut fitted = latchkey_envoy_files::into(&old, &request);
    let replacement = fitted.as_ref().ok().and_then(|new| {
        filter_replacement(&users_files(&new.text, &new.resources), arguments, new)
    });
    if let Some(replacement) = &replacement {
        request.filter = Some(replacement.filter.clone());
        fitted = latchkey_envoy_files::into(&old, &request);
    }
    let new = match fitted {
        Ok(new) => new,
        Err(error) => return refuse(error, &format!("add Latchkey to {}", old.name)),
    };
    let files = users_files(&new.text, &new.resources);
    ensure_printable(&files, arguments)?;
    print_aside(&(brief(&new.findings) + &as_lines(&new.reasons)));
    let mut warnings = as_lines(&new.dropped);
    if !warnings.is_empty() && arguments.write && arguments.config.is_some() && terminal::is_there()
    {
        print_aside(&std::mem::take(&mut warnings));
        if !terminal::agrees().unwrap_or(false) {
            return Ok(refusal("Nothing was changed.\n".to_owned()));
        }
    }
    // These come first, because Envoy cannot start from the new configuration without them.
    let mut notes = write_files(&files, arguments, &new, replacement)?;
    if new.unchanged_findings > 0 {
        let count = new.unchanged_findings;
        notes.push(format!(
            "unchanged findings: {count}. See `latchkey check --envoy {}`",
            old.name
        ));
    }
    let start = if is_new(&files, &new.filter) { "start `latchkey serve`. Then " } else { "" };
    let mut output = finish(&files, arguments, notes, &format!("{start}{RESTART}"))?;
    output.stderr += &warnings;
    Ok(output)
}

fn request(
    arguments: &EnvoyConfigArguments,
    envoy: &Document,
    resources: Vec<Document>,
) -> Result<IntoRequest, String> {
    let flags = &arguments.existing;
    let config = arguments.config.as_deref().map(Document::read).transpose();
    Ok(IntoRequest {
        rules: config.map_err(|error| error.to_string())?.or_else(|| flags.rules(envoy)),
        is_from_flags: arguments.config.is_none(),
        order: arguments.order.flags(if flags.exact { &flags.path } else { &[] }),
        observe: flags.observe,
        enforce: flags.enforce,
        attached: flags.attached,
        client_header_set_by: arguments.client_header_set_by.clone(),
        listener: flags.listener.clone(),
        state: arguments.state.first().cloned(),
        more_servers: arguments.state.iter().skip(1).cloned().collect(),
        state_tls: arguments.state_tls.clone(),
        filter: arguments.filter.clone(),
        resources,
        removed_paths: flags.remove_path.clone(),
        removed_rules: flags.remove_rule.clone(),
        may_stop_guarding: flags.stop_guarding,
    })
}

/// `payments` for `/v1/payments`. A route that has metadata for Latchkey may name the rule `default`.
fn rule_name<'a>(path: &'a str, envoy: &Document) -> &'a str {
    let is_name = |word: &&str| word.len() > 2 && *word != NO_RULE && is_words(word.as_bytes());
    let may_be_named = envoy.text.contains("filter_metadata") && envoy.text.contains("latchkey");
    path.rsplit('/').find(is_name).filter(|_| !may_be_named).unwrap_or(DEFAULT_RULE)
}

fn refuse(error: IntoError, aim: &str) -> Result<Output, String> {
    match error {
        IntoError::Input(error) => Err(error.to_string()),
        IntoError::Refused(findings) => {
            let note = format!("cannot {aim} safely. Nothing was changed");
            Ok(refusal(human(&findings) + &as_lines(&[note])))
        }
    }
}

const fn refusal(stderr: String) -> Output {
    Output { stdout: String::new(), stderr, code: EXIT_REFUSED }
}

/// Standard output holds only the first file.
fn ensure_printable(files: &[UsersFile], arguments: &EnvoyConfigArguments) -> Result<(), String> {
    let other = files[1..]
        .iter()
        .find(|it| it.is_changed() && !arguments.write && !arguments.existing.diff);
    other.map_or(Ok(()), |it| {
        Err(format!("{} has to change too, so add --diff or --write", it.old.name))
    })
}

/// Writes, shows or prints the new files. `next` is what the user has to do after --write.
fn finish(
    files: &[UsersFile],
    arguments: &EnvoyConfigArguments,
    mut notes: Vec<String>,
    next: &str,
) -> Result<Output, String> {
    let first = &files[0];
    let name = &first.old.name;
    if !files.iter().any(UsersFile::is_changed) {
        notes.push(format!("{name} is up to date"));
    } else if arguments.write {
        notes.extend(write(files)?);
        // Earlier releases did not list this file.
        hide_from_git(&first.path.with_file_name(environment::FILE));
        notes.push(format!("next, {next}"));
    } else if first.path.is_file() {
        notes.push(format!("{name} is unchanged. To change it, run this with --write"));
    }
    let stdout = if arguments.write {
        String::new()
    } else if arguments.existing.diff {
        files.iter().map(|it| diff(&it.old, &it.new)).collect()
    } else {
        first.new.clone()
    };
    Ok(Output { stdout, stderr: as_lines(&notes), code: 0 })
}

/// Changes all files or none. The first one comes last, because only it can be replaced in one step.
fn write(files: &[UsersFile]) -> Result<Vec<String>, String> {
    let (mut notes, mut written) = (Vec::new(), Vec::<&UsersFile>::new());
    for (at, file) in files.iter().enumerate().rev().filter(|(_, it)| it.is_changed()) {
        let UsersFile { path, old, new } = file;
        match if at == 0 { replace(path, &old.text, new) } else { overwrite(path, &old.text, new) }
        {
            Ok(copy) => {
                // Envoy's file can have API keys. The pattern also fits later copies, such as FILE.bak.2.
                let name = copy.to_string_lossy();
                hide_from_git(
                    format!("{}*", name.trim_end_matches(char::is_numeric).trim_end_matches('.'))
                        .as_ref(),
                );
                notes.push(format!("changed {}. The old file is {}", old.name, copy.display()))
            }
            Err(error) => {
                let lost = written.iter().find(|it| fs::write(&it.path, &it.old.text).is_err());
                let advice = match lost {
                    Some(it) => {
                        format!("Restore {} from its copy, which ends with .bak", it.old.name)
                    }
                    None if files.len() > 1 => "Use --diff to see the changes".to_owned(),
                    None => "Leave out --write to print the new file".to_owned(),
                };
                return Err(format!("cannot replace {}: {error}. {advice}", old.name));
            }
        }
        written.push(file);
    }
    if files[1..].iter().any(UsersFile::is_changed) {
        notes.push(format!(
            "these files only work together. Do not load them by discovery, but {RESTART}"
        ));
    }
    Ok(notes)
}

impl UsersFile {
    fn is_changed(&self) -> bool {
        self.new != self.old.text
    }
}

fn read(file: &Path, will_write: bool) -> Result<Document, String> {
    let is_input = file == Path::new("-");
    let read = if is_input { Document::read_envoy(file) } else { Document::read(file) };
    let document = read.map_err(|error| error.to_string())?;
    let name = &document.name;
    let is_file = !is_input && file.is_file();
    if document.text.trim().is_empty() {
        return Err(if is_file {
            format!(
                "{name} is empty. If you ran this with `> {name}`, your shell emptied the file before \
                 Latchkey started. Restore it from version control or a backup, and use --write instead"
            )
        } else {
            format!("{name} is empty. Pass Envoy's configuration")
        });
    }
    if is_file && files::file_of_output().is_some_and(|it| fs::canonicalize(file).ok() == Some(it))
    {
        return Err(format!("the output would be added to {name} itself. Use --write instead"));
    }
    if will_write && !is_file {
        return Err(format!("--write cannot replace {name}. Pass a file, or leave out --write"));
    }
    Ok(document)
}

/// Whether none of the user's files had `name` so far.
fn is_new(files: &[UsersFile], name: &str) -> bool {
    files.iter().all(|file| !file.old.text.contains(name))
}

/// Where the filter and the secret go. A pipe has no folder, and a diff writes nothing.
fn output_folder(files: &[UsersFile], arguments: &EnvoyConfigArguments) -> Option<PathBuf> {
    let default =
        if arguments.write { Some(folder_of(&files[0].path)) } else { files::folder_of_output() };
    arguments.files.clone().or(default).filter(|_| !arguments.existing.diff)
}

fn filter_replacement(
    files: &[UsersFile],
    arguments: &EnvoyConfigArguments,
    new: &Fitted,
) -> Option<Replacement> {
    if arguments.files.is_none() && !files.iter().any(UsersFile::is_changed) {
        return None;
    }
    let folder = output_folder(files, arguments).unwrap_or_else(|| folder_of(&files[0].path));
    let pairing = match (is_new(files, &new.filter), arguments.filter.as_deref()) {
        (false, _) => Pairing::Existing,
        (true, Some(FILTER_FILE)) => Pairing::Chosen,
        (true, _) => Pairing::New,
    };
    pairing::replacement(&folder, &new.filter, &new.rules, pairing)
}

/// Writes the filter and the secret if the configuration needs them for the first time, or if
/// --files asks for them. A gateway that runs has its secret, and a new one would lose its keys.
fn write_files(
    files: &[UsersFile],
    arguments: &EnvoyConfigArguments,
    new: &Fitted,
    replacement: Option<Replacement>,
) -> Result<Vec<String>, String> {
    if arguments.files.is_none() && !files.iter().any(UsersFile::is_changed) {
        return Ok(Vec::new());
    }
    let is_wanted = |name: &str| arguments.files.is_some() || is_new(files, name);
    let filter = new.filter.as_str();
    let is_ours = pairing::is_own_name(filter)
        || arguments.filter.as_deref().is_some_and(pairing::is_name_of_a_release);
    let needs_filter = replacement.is_some() || (is_ours && is_wanted(filter));
    let mut names = secret_variables(&new.rules).map_err(|error| error.to_string())?;
    names.retain(|name| is_wanted(name));

    let mut notes = Vec::from_iter(replacement.map(|new| new.note));
    if arguments.files.is_some() && arguments.filter.is_none() && !needs_filter {
        notes.push(format!(
            "wrote no filter, because the configuration loads {filter}. {}",
            pairing::advice()
        ));
    }
    if arguments.existing.diff || (!needs_filter && names.is_empty()) {
        return Ok(notes);
    }
    let Some(folder) = output_folder(files, arguments) else {
        let note = "Envoy also needs the filter and a secret. To write them, add --files DIRECTORY";
        notes.push(note.to_owned());
        return Ok(notes);
    };
    notes.extend(files::write(&folder, needs_filter.then_some(filter), &names)?);
    if needs_filter && Path::new(filter).is_relative() {
        notes.push("Envoy seeks the filter where it starts. --filter sets another path".to_owned());
    }
    Ok(notes)
}

fn folder_of(file: &Path) -> PathBuf {
    file.parent().unwrap_or_else(|| Path::new(".")).to_owned()
}

/// A unified diff, which `patch -p0` applies. It is empty if nothing changes.
fn diff(old: &Document, new: &str) -> String {
    let lines = TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(old.text.as_str(), new);
    let mut unified = lines.unified_diff();
    unified.header(&old.name, &old.name).to_string()
}
