//! `latchkey envoy-config`, and the files that its output needs.

use std::fs;
use std::path::{Path, PathBuf};

use latchkey_check::{
    Document, Manifests, Output, Values, envoy_config, envoy_config_without_authentication,
    has_only_senders, manifests, variables,
};

use crate::cli::EnvoyConfigArguments;
use crate::embedded::{FILTER, FILTER_FILE};
use crate::{api_keys, environment};

pub(crate) fn run(arguments: EnvoyConfigArguments) -> Output {
    let EnvoyConfigArguments { listen, upstream, state, state_tls, filter, .. } = arguments;
    let config = arguments.config.as_deref();
    if let Some(platform) = arguments.platform {
        let EnvoyConfigArguments { target, xds_listener, xds_routes, .. } = arguments;
        let values =
            Manifests { platform, target, xds_listener, xds_routes, state, state_tls, filter };
        return manifests(&values, config);
    }
    let needs_filter = filter == FILTER_FILE;
    let folder = arguments.files.or_else(folder_of_output);
    // A pipe can be read only once, which is left to the printing.
    let document = config.filter(|it| it.is_file()).and_then(|it| Document::read(it).ok());
    let api_keys = if arguments.no_authentication {
        Ok(Vec::new())
    } else if document.as_ref().is_some_and(has_only_senders) {
        api_keys::given()
    } else {
        api_keys::find(listen, folder.as_deref())
    };
    let api_keys = match api_keys {
        Ok(keys) => keys,
        Err(why) => {
            return Output { stdout: String::new(), stderr: format!("latchkey: {why}\n"), code: 2 };
        }
    };
    let has_keys = !api_keys.is_empty();
    let print = if arguments.no_authentication {
        envoy_config_without_authentication
    } else {
        envoy_config
    };
    let mut output =
        print(&Values { listen, upstream, state, state_tls, filter, api_keys }, config);
    if has_keys {
        output.stderr += "latchkey: the configuration contains API keys, so keep it private\n";
    }
    if let Some(folder) = folder.filter(|_| !output.stdout.is_empty()) {
        let filter = needs_filter.then(|| write_filter(&folder.join(FILTER_FILE)));
        for note in filter.into_iter().chain(write_secrets(&folder.join(environment::FILE), config))
        {
            output.stderr += &format!("latchkey: {note}\n");
        }
    }
    output
}

/// The folder of the file that standard output goes to. A pipe or a terminal has none.
fn folder_of_output() -> Option<PathBuf> {
    let file = fs::canonicalize("/dev/stdout").ok().filter(|it| it.is_file())?;
    // Only Linux shows the file's name.
    Some(if file.starts_with("/dev/fd") { Path::new(".") } else { file.parent()? }.to_owned())
}

/// Returns what it did. A gateway may be using the file, and servers are upgraded first, so it stays.
fn write_filter(file: &Path) -> String {
    let name = file.display();
    match fs::read(file) {
        Ok(found) if found == FILTER => format!("the filter is in {name}"),
        Ok(_) => format!(
            "{name} is not this version's filter. To replace it, delete it and run this again"
        ),
        Err(_) => match fs::write(file, FILTER) {
            Ok(()) => format!("wrote the filter to {name}"),
            Err(error) => cannot_write(file, &error),
        },
    }
}

/// Returns what it did. Variables that are set already stay out of the file.
fn write_secrets(file: &Path, config: Option<&Path>) -> Option<String> {
    let mut names = variables(config.map(Document::read).transpose().ok()?.as_ref()).ok()?;
    names.retain(|name| std::env::var_os(name).is_none());
    (!names.is_empty()).then(|| match environment::keep(file, &names) {
        Ok(_) => format!(
            "{} has {}. Keep it, and load it for Envoy and the server: set -a; . ./{}; set +a",
            file.display(),
            names.join(" and "),
            environment::FILE
        ),
        Err(error) => cannot_write(file, &error),
    })
}

fn cannot_write(file: &Path, error: &std::io::Error) -> String {
    format!("cannot write {}: {error}. Choose another directory with --files", file.display())
}
