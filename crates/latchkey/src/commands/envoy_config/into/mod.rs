//! `latchkey envoy-config --into`: prints, shows or writes a user's file with Latchkey in it.

mod arguments;
mod filter_and_secret;
mod folder;
mod users_files;

use std::path::Path;

use latchkey_envoy_files::{Findings, Fitted, IntoError, Output, RESTART, as_lines, brief, human};

pub(super) use self::arguments::IntoArguments;
use self::users_files::UsersFiles;
use super::EnvoyConfigArguments;
use crate::commands::shared::terminal;
use crate::output::print_aside;

/// The exit code if Latchkey cannot be added safely.
const EXIT_REFUSED: u8 = 1;

const CHECK_RUNNING: &str = "your routes come by RDS, and are not in these files. So check the \
                             running Envoy, as in `latchkey check --envoy http://127.0.0.1:9901`";

/// # Errors
/// Why a file cannot be read or written. The user's file is unchanged then.
pub(super) fn run(file: &Path, arguments: &EnvoyConfigArguments) -> Result<Output, String> {
    let files = UsersFiles::read(file, &arguments.existing.resources, arguments.write)?;
    if arguments.existing.remove { remove(files, arguments) } else { add(files, arguments) }
}

fn remove(mut files: UsersFiles, arguments: &EnvoyConfigArguments) -> Result<Output, String> {
    let old = &files.main.old;
    let listener = arguments.existing.listener.as_deref();
    let new = match latchkey_envoy_files::remove(old, &files.old_resources(), listener) {
        Ok(new) => new,
        Err(error) => return refuse(error, &format!("take Latchkey out of {}", old.name)),
    };

    files.update(&new.text, &new.resources);
    if let Some(path) = folder::existing(&files).filter(|_| folder::is_possible(arguments)) {
        folder::move_filters(&mut files, &path, &mut Findings::default())?;
    }
    ensure_printable(&files, arguments)?;
    finish(&files, arguments, new.reasons, &first_load(&files))
}

fn add(mut files: UsersFiles, arguments: &EnvoyConfigArguments) -> Result<Output, String> {
    let old = files.main.old.clone();
    let mut request = arguments::request(arguments, &old, files.old_resources())?;
    let mut fitted = latchkey_envoy_files::into(&old, &request);

    // Only the result tells which filter the configuration loads. If that filter needs another
    // name, start again with that name.
    let mut replacement = None;
    if let Ok(new) = &fitted {
        files.update(&new.text, &new.resources);
        replacement = filter_and_secret::filter_replacement(&files, arguments, new);
    }
    if let Some(replacement) = &replacement {
        request.filter = Some(replacement.filter.clone());
        fitted = latchkey_envoy_files::into(&old, &request);
    }

    let mut new = match fitted {
        Ok(new) => new,
        Err(error) => return refuse(error, &format!("add Latchkey to {}", old.name)),
    };
    files.update(&new.text, &new.resources);
    if folder::is_possible(arguments) && files.main.path.is_file() {
        match folder::choose(&files, arguments, &new.filter) {
            Ok(path) => folder::move_filters(&mut files, &path, &mut new.findings)?,
            Err(note) => new.reasons.push(note),
        }
    }
    ensure_printable(&files, arguments)?;
    print_aside(&(brief(&new.findings) + &as_lines(&new.reasons)));

    let mut warnings = as_lines(&new.dropped);
    let replaces_rules = arguments.write && arguments.config.is_some();
    // At a terminal, show these warnings before the file changes, and ask. Otherwise they come
    // last.
    if !warnings.is_empty() && replaces_rules && terminal::is_interactive() {
        print_aside(&std::mem::take(&mut warnings));
        if !terminal::agrees().unwrap_or(false) {
            return Ok(refusal("Nothing was changed.\n".to_owned()));
        }
    }

    // These come first, because Envoy cannot start from the new configuration without them.
    let mut notes = filter_and_secret::write(&files, arguments, &new, replacement)?;
    if new.unchanged_findings > 0 {
        notes.push(format!(
            "unchanged findings: {}. See `latchkey check --envoy {}`",
            new.unchanged_findings, old.name
        ));
    }

    if replaces_rules && files.has_changed_folder() && folder::existing(&files).is_some() {
        notes.push("`latchkey apply` changes most rules while Envoy runs".to_owned());
    }

    let mut output = finish(&files, arguments, notes, &next_step(&files, &new))?;
    if new.lacks_routes {
        output.stderr += &as_lines(&[CHECK_RUNNING.to_owned()]);
    }
    output.stderr += &(as_lines(&new.warnings) + &warnings);
    Ok(output)
}

/// How the `new` files get into Envoy.
fn next_step(files: &UsersFiles, new: &Fitted) -> String {
    let changed: Vec<_> = files.changed_resources().map(|file| file.old.name.as_str()).collect();
    if new.can_reload && !changed.is_empty() && !files.has_changed_folder() {
        let names = changed.join(" and ");
        let load = format!("let Envoy load {names}: serve it, or move a copy over the file");
        let bootstrap = &files.main.old.name;
        if files.main.is_changed() {
            return format!("{load}. For the changes in {bootstrap}, also {RESTART}");
        }
        return format!("{load}. If Envoy has started with this {bootstrap}, it needs no restart");
    }

    let start = if files.mentioned(&new.filter) {
        ""
    } else {
        "start `latchkey serve`, unless it runs. Then "
    };
    format!("{start}{}", first_load(files))
}

/// The step for files that a running Envoy cannot take over.
fn first_load(files: &UsersFiles) -> String {
    if files.changed_resources().next().is_none() {
        return RESTART.to_owned();
    }
    format!("{RESTART}. These files only work together, so do not let the old Envoy load them")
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

/// Fails if the result is to be printed, but another file than the main one has to change too.
/// Standard output holds only the main file.
fn ensure_printable(files: &UsersFiles, arguments: &EnvoyConfigArguments) -> Result<(), String> {
    if arguments.write || arguments.existing.diff {
        return Ok(());
    }

    let Some(file) = files.changed_resources().next() else { return Ok(()) };
    let advice = if files.main.path.is_file() {
        "add --diff or --write"
    } else {
        "render all files into one folder, and pass Envoy's own file there with --write"
    };
    Err(format!("{} has to change too, so {advice}", file.old.name))
}

/// Writes, shows or prints the new files. `next` is what the user has to do after --write.
fn finish(
    files: &UsersFiles,
    arguments: &EnvoyConfigArguments,
    mut notes: Vec<String>,
    next: &str,
) -> Result<Output, String> {
    let main = &files.main;
    let name = &main.old.name;
    if !files.is_changed() {
        notes.push(format!("{name} is up to date"));
    } else if arguments.write {
        notes.extend(files.write()?);
        notes.push(format!("next, {next}"));
    } else if main.path.is_file() {
        notes.push(format!("{name} is unchanged. To change it, run this with --write"));
    }

    let stdout = if arguments.write {
        String::new()
    } else if arguments.existing.diff {
        files.diff()
    } else {
        main.new.clone()
    };
    Ok(Output { stdout, stderr: as_lines(&notes), code: 0 })
}
