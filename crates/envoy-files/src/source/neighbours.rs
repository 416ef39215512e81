//! Finds the files from which a bootstrap loads its listeners, clusters, routes and our filters.

use std::path::{Component, Path, PathBuf};

use super::{FOLDER, Kind, Source, Statistics};
use crate::input::{Document, InputError};
use crate::node::Node;
use crate::read::Gateway;

const LISTENERS: &str = "dynamic_resources.lds_config";
const CLUSTERS: &str = "dynamic_resources.cds_config";
const ROUTES: &str = "rds.config_source";

/// Reads the files of resources for the configuration `envoy`, which came from `file`. These are
/// the `named` ones, and those that it loads if they are in its folder.
///
/// We follow no path out of that folder. A user who tries a command on a copy of the bootstrap
/// would otherwise change the files of the running Envoy.
///
/// # Errors
/// If a file is unreadable, or if the one with all listeners is missing.
pub fn read_resources(
    file: &Path,
    envoy: &Document,
    named: &[PathBuf],
) -> Result<Vec<(PathBuf, Document)>, InputError> {
    let mut paths = named.to_vec();
    let read = |paths: &[PathBuf]| -> Result<Vec<Document>, InputError> {
        paths.iter().map(|path| Document::read(path)).collect()
    };
    let source = Source::new(envoy, &read(&paths)?)?;
    let root = Node::root(&source.yaml.value);

    for (config, kind) in [(LISTENERS, "Listener"), (CLUSTERS, "Cluster")] {
        let Some(loaded) = loaded_path(&root, config) else { continue };
        if source.has_resource(kind) {
            continue;
        }

        match next_to(file, loaded) {
            Some(path) if paths.contains(&path) => {}
            Some(path) => paths.push(path),
            None if config == LISTENERS && root.items("static_resources.listeners").is_empty() => {
                let reason = format!(
                    "its listeners are in {loaded}, which is not in the same folder or ConfigMap. \
                     Name your copy of that file with `--resources FILE`"
                );
                let line = source.yaml.line(config);
                return Err(InputError { line, ..InputError::whole(&envoy.name, reason) });
            }
            None => {}
        }
    }

    // The listeners name the files with their routes.
    let source = Source::new(envoy, &read(&paths)?)?;
    for loaded in missing_routes(&source) {
        // A template that nobody has named is no error. Its routes are only not judged.
        let is_readable = |path: &PathBuf| {
            Document::read(path).is_ok_and(|routes| Source::new(envoy, &[routes]).is_ok())
        };
        let found = next_to(file, &loaded).filter(is_readable);
        paths.extend(found.filter(|path| !paths.contains(path)));
    }

    for stub in source.stubs.iter().filter(|stub| stub.settings.is_none()) {
        let path = file.with_file_name(FOLDER).join(&stub.name);
        if file.is_file() && path.is_file() && !paths.contains(&path) {
            paths.push(path);
        }
    }

    let documents = read(&paths)?;
    Ok(paths.into_iter().zip(documents).collect())
}

/// The paths from which Envoy loads routes that `source` does not have.
fn missing_routes(source: &Source) -> Vec<String> {
    let gateway = Gateway::new(&source.file().name, &source.yaml);
    let managers =
        gateway.managers.iter().filter(|manager| gateway.route_config(manager).is_none());
    managers.filter_map(|manager| loaded_path(&manager.node, ROUTES)).map(str::to_owned).collect()
}

impl Source {
    /// Reads Envoy's configuration as [`Document::read_envoy`] does, with its files of resources.
    pub(crate) fn read(file: &Path, named: &[PathBuf]) -> Result<Self, InputError> {
        let envoy = Document::read_envoy(file)?;
        let address = file.to_str().filter(|text| text.starts_with("http://"));
        let source =
            Self { statistics: address.and_then(Statistics::read), ..Self::new(&envoy, &[])? };

        // A dump can be large, so we do not read it again without need.
        let loads_files = source.kind() == Kind::Bootstrap
            && (Node::root(&source.yaml.value).get("dynamic_resources").is_some()
                || !source.stubs.is_empty()
                || !missing_routes(&source).is_empty());
        if named.is_empty() && !loads_files {
            return Ok(source);
        }
        let resources =
            read_resources(file, &envoy, named)?.into_iter().map(|(_, document)| document);
        Self::new(&envoy, &resources.collect::<Vec<_>>())
    }
}

fn loaded_path<'a>(root: &Node<'a>, config: &str) -> Option<&'a str> {
    let config = root.at(config)?;
    config.text("path_config_source.path").or_else(|| config.text("path"))
}

/// Finds the local copy of the file that Envoy loads from the path `loaded`. For
/// `/etc/envoy/lds.yaml`, it tries `etc/envoy/lds.yaml`, `envoy/lds.yaml` and `lds.yaml` in the
/// folder of `file`.
fn next_to(file: &Path, loaded: &str) -> Option<PathBuf> {
    if !file.is_file() {
        return None;
    }

    let folder = file.parent()?;
    let is_name = |component: &Component<'_>| matches!(component, Component::Normal(_));
    let mut names: Vec<_> = Path::new(loaded).components().rev().take_while(is_name).collect();
    names.reverse();
    let mut ends =
        (0..names.len()).map(|first| folder.join(names[first..].iter().collect::<PathBuf>()));
    ends.find(|path| path.is_file())
}
