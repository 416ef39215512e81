//! `latchkey envoy-config --into`: prints, shows or writes a user's file with Latchkey in it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use latchkey_envoy_files::{
    Document, Fitted, IntoError, IntoRequest, Output, human, suggest_order, variables,
};
use serde_json::{Value, json};
use similar::TextDiff;

use super::replace::replace;
use super::{EnvoyConfigArguments, as_lines, files};
use crate::embedded::FILTER_FILE;

/// The exit code if Latchkey cannot be added safely.
const EXIT_REFUSED: u8 = 1;

/// After this time, a diff is still right but may be longer than needed.
const DIFF_TIMEOUT: Duration = Duration::from_secs(5);

/// The arguments for a configuration that exists.
#[derive(Args, Debug)]
#[command(next_help_heading = "Your own Envoy")]
#[group(requires = "into")]
#[group(conflicts_with_all = ["platform", "listen", "upstream", "no_authentication"])]
pub(super) struct IntoArguments {
    /// Add Latchkey to this Envoy configuration, or update it there. `-` reads standard input
    #[arg(long, value_name = "FILE")]
    pub(super) into: Option<PathBuf>,

    /// Guard requests whose path starts with this. Repeat it for more paths
    #[arg(long, value_name = "PREFIX", requires = "client", conflicts_with = "config")]
    path: Vec<String>,

    /// The client is this claim of the token that Envoy has verified, such as sub
    #[arg(long, value_name = "CLAIM")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_jwt_claim: Option<String>,

    /// The client is this header, which your authentication filter sets
    #[arg(long, value_name = "HEADER")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_header: Option<String>,

    /// The client is the first URI in the certificate that Envoy has verified
    #[arg(long, group = "client", requires = "path", conflicts_with = "config")]
    client_uri_san: bool,

    /// All callers are one client with this name, and can get each other's responses
    #[arg(long, value_name = "NAME")]
    #[arg(group = "client", requires = "path", conflicts_with = "config")]
    client_fixed: Option<String>,

    /// Only observe requests, and enforce nothing yet
    #[arg(long)]
    observe: bool,

    /// Execute requests attached. A client that hangs up then leaves a stuck key
    #[arg(long)]
    attached: bool,

    /// Change only the listener with this name
    #[arg(long, value_name = "NAME")]
    listener: Option<String>,

    /// Print what would change, and write nothing
    #[arg(long, conflicts_with_all = ["write", "files"])]
    diff: bool,

    /// Change the file, and keep the old one as FILE.bak
    #[arg(long)]
    write: bool,
}

impl IntoArguments {
    /// The filter's configuration that --path and a client's flag stand for.
    fn rules(&self) -> Option<Document> {
        let client = self.client()?;
        let rules = json!({ "rules": [{ "paths": self.path, "client": client }] });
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
    let old = read(file, flags.write)?;
    let config = arguments.config.as_deref().map(Document::read).transpose();
    let request = IntoRequest {
        rules: config.map_err(|error| error.to_string())?.or_else(|| flags.rules()),
        is_from_flags: arguments.config.is_none(),
        order: arguments.order.flags(),
        observe: flags.observe,
        attached: flags.attached,
        listener: flags.listener.clone(),
        state: arguments.state.clone(),
        state_tls: arguments.state_tls.clone(),
        filter: arguments.filter.clone(),
    };
    let new = match latchkey_envoy_files::into(&old, &request) {
        Ok(new) => new,
        Err(IntoError::Input(error)) => return Err(error.to_string()),
        Err(IntoError::Refused(findings)) => {
            let refusal =
                format!("cannot add Latchkey to {} safely. Nothing was changed", old.name);
            let stderr = human(&findings) + &as_lines(&[refusal]);
            return Ok(Output { stdout: String::new(), stderr, code: EXIT_REFUSED });
        }
    };

    let mut notes = new.reasons.clone();
    notes.extend(suggest_order(&new.rules, arguments.config.is_none()));
    if !flags.diff {
        // These come first, because Envoy cannot start from the new configuration without them.
        notes.extend(write_files(file, arguments, &old, &new)?);
    }
    if new.text == old.text {
        notes.push(format!("{} is up to date", old.name));
    } else if flags.write {
        let copy = replace(file, &old.text, &new.text).map_err(|error| {
            format!("cannot replace {}: {error}. Leave out --write to print the new file", old.name)
        })?;
        notes.push(format!("changed {}. The old file is {}", old.name, copy.display()));
        notes.push(format!("next, start `latchkey serve`, and restart Envoy with {}", old.name));
    } else if file.is_file() {
        notes.push(format!("{} is unchanged. To change it, run this with --write", old.name));
    }

    let mut stderr =
        if new.findings.all().is_empty() { String::new() } else { human(&new.findings) };
    stderr += &as_lines(&notes);
    let stdout = if flags.write {
        String::new()
    } else if flags.diff {
        diff(&old, &new.text)
    } else {
        new.text
    };
    Ok(Output { stdout, stderr, code: 0 })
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

/// Writes the filter and the secret if the configuration needs them for the first time, or if
/// --files asks for them. A gateway that runs has its secret, and a new one would lose its keys.
fn write_files(
    file: &Path,
    arguments: &EnvoyConfigArguments,
    old: &Document,
    new: &Fitted,
) -> Result<Vec<String>, String> {
    let is_wanted = |name: &str| arguments.files.is_some() || !old.text.contains(name);
    let needs_filter = new.filter == FILTER_FILE && is_wanted(FILTER_FILE);
    let mut names = variables(Some(&new.rules)).map_err(|error| error.to_string())?;
    names.retain(|name| is_wanted(name));
    let is_up_to_date = new.text == old.text && arguments.files.is_none();
    if is_up_to_date || (!needs_filter && names.is_empty()) {
        return Ok(Vec::new());
    }

    let default_folder =
        if arguments.existing.write { Some(folder_of(file)) } else { files::folder_of_output() };
    let Some(folder) = arguments.files.clone().or(default_folder) else {
        let note = "Envoy also needs the filter and a secret. To write them, add --files DIRECTORY";
        return Ok(vec![note.to_owned()]);
    };
    let mut notes = files::write(&folder, needs_filter, &names)?;
    if needs_filter {
        notes.push(format!(
            "Envoy looks for {FILTER_FILE} in the directory where it starts. For another path, use --filter"
        ));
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
