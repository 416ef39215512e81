//! Runs `envoy-config --remove`: takes Latchkey out of one listener or all, and tells the user what
//! is left to do.

use std::iter;
use std::path::Path;

use super::fit;
use crate::input::{Document, InputError};
use crate::into::listeners::ensure_bootstrap;
use crate::into::request::{IntoError, IntoRequest, Removed};
use crate::read::{Gateway, HEADER_REMOVAL};
use crate::removal::{self, Removal};
use crate::source::{FOLDER, Source};

/// How many of the lines that still name Latchkey a message lists.
const LINES_MAX: usize = 10;

/// Takes Latchkey out of the listener with this name, or else out of all of Envoy's configuration.
///
/// # Errors
/// If the input is invalid, or if the other listeners cannot keep Latchkey safely.
pub fn remove(
    envoy: &Document,
    resources: &[Document],
    listener: Option<&str>,
) -> Result<Removed, IntoError> {
    let old = Source::new(envoy, resources)?;
    ensure_bootstrap(&old)?;
    let has_folder = !old.stubs.is_empty();
    let old = old.gathered()?;
    let gateway = Gateway::new(&envoy.name, &old.yaml);
    let guards = gateway.guards();
    gateway.ensure_readable()?;

    if let Some((_, filter)) = gateway.discovered().first() {
        let reason = format!(
            "`{}` is configured elsewhere (config_discovery). Remove it by hand",
            filter.name()
        );
        let line = gateway.place(filter.node.path(), None).line;
        return Err(InputError { line, ..InputError::whole(&envoy.name, reason) }.into());
    }

    let mut names: Vec<&str> = guards.iter().map(|guard| guard.manager.listener_name()).collect();
    names.dedup();
    if let Some(name) = listener.filter(|name| !names.contains(name)) {
        let known = if names.is_empty() { "no listener".to_owned() } else { quoted(&names) };
        let reason = format!("no listener `{name}` has Latchkey. It is in {known}");
        return Err(InputError::whole(&envoy.name, reason).into());
    }

    // Taking Latchkey out of its only listener is a full removal, with the shared parts.
    let listener = if names.len() > 1 { listener } else { None };
    // `--into` keeps a record of its edits in the file. `left` names those that could not be
    // undone, because the user has changed the same fields since.
    let Removal { source: new, has_record, left } = removal::remove(&old, listener)?;
    if guards.is_empty() && !has_record {
        let reasons = vec!["This configuration has no Latchkey filter.".to_owned()];
        return Ok(Removed { text: envoy.text.clone(), resources: resources.to_vec(), reasons });
    }

    let mut reasons = consequences(&old, &new);
    if !left.is_empty() {
        let names = quoted(&left);
        reasons
            .push(format!("Because of your later edits, these changes were not undone: {names}."));
    }

    if listener.is_some() {
        // The other filters decide which of the shared parts are still needed.
        let (rest, _) =
            fit(&old, &new, &IntoRequest::for_same_listeners(None), super::Wanted::AllFindings)?;
        return Ok(Removed { text: rest.text, resources: rest.resources, reasons });
    }

    let is_ours = |file: &&Document| {
        Path::new(&file.name).parent().is_some_and(|folder| folder.ends_with(FOLDER))
    };
    let of_user = new.files[1..].iter().filter(|file| !has_folder || !is_ours(file));
    reasons.extend(iter::once(new.file()).chain(of_user).filter_map(leftovers));
    if has_folder {
        reasons.push(format!(
            "Once Envoy has restarted, it needs none of our files in the folder `{FOLDER}`."
        ));
    }
    Ok(Removed { text: new.file().text.clone(), resources: new.files[1..].to_vec(), reasons })
}

/// What the user has to know before deploying the `new` files.
fn consequences(old: &Source, new: &Source) -> Vec<String> {
    let mut reasons = vec![
        "Once Envoy runs without Latchkey, every retry runs again, also that of a finished \
         request. Before you deploy, follow docs/upgrading.md#remove-latchkey."
            .to_owned(),
    ];
    let [before, after] =
        [old, new].map(|source| source.yaml.value.to_string().to_ascii_lowercase());
    let has = |words: [&str; 2]| words.iter().any(|word| after.contains(word));
    if has(["retry_policy", "retrypolicy"]) || has(["hedge_policy", "hedgepolicy"]) {
        reasons.push(
            "Your retry policies apply to guarded routes again. Take them off those routes, or \
             Envoy itself can run a request twice."
                .to_owned(),
        );
    }

    let is_gone = |word: &str| before.contains(word) && !after.contains(word);
    if is_gone("idempotency-key") && after.contains("cors") {
        let reason = "Your CORS policy may no longer allow `idempotency-key`. If web pages still \
                      send that header, add it to `allow_headers`, or browsers block their \
                      requests.";
        reasons.push(reason.to_owned());
    }
    if is_gone(HEADER_REMOVAL) {
        let reason =
            "Envoy no longer removes the client's header before your authentication sets it.";
        reasons.push(reason.to_owned());
    }
    reasons
}

/// Says where a file still names Latchkey, such as in an access log or a listener that the user
/// wrote.
fn leftovers(file: &Document) -> Option<String> {
    let names_latchkey = |line: &str| {
        !line.trim_start().starts_with('#') && line.to_ascii_lowercase().contains("latchkey")
    };
    let lines = file.text.lines().enumerate().filter(|(_, line)| names_latchkey(line));
    let numbers: Vec<String> =
        lines.take(LINES_MAX).map(|(index, _)| (index + 1).to_string()).collect();
    if numbers.is_empty() {
        return None;
    }

    Some(format!(
        "The new {} still names Latchkey in lines that `--into` did not write: {}.",
        file.name,
        numbers.join(", ")
    ))
}

fn quoted(names: &[impl AsRef<str>]) -> String {
    names.iter().map(|name| format!("`{}`", name.as_ref())).collect::<Vec<_>>().join(", ")
}
