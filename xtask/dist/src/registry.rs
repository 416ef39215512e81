//! Puts the builder's registry into the packages. Without one, they name no image of ours that can be pulled.

use std::path::Path;

use anyhow::ensure;

use crate::archive::Tree;
use crate::{VERSION, WORKSPACE, source};

/// Nobody can register this domain (RFC 6761). A name without a host would be pulled from Docker Hub.
const NO_REGISTRY: &str = "registry.invalid";

/// Where the builder will push the images, if anywhere.
pub(crate) struct Registry(Option<String>);

impl Registry {
    /// `cargo xtask dist` has validated the variable.
    pub(crate) fn from_environment() -> Self {
        Self(std::env::var("LATCHKEY_BUILD_REGISTRY").ok().filter(|it| !it.is_empty()))
    }

    /// The full name of the image `latchkey` or `filter`.
    pub(crate) fn image(&self, name: &str) -> String {
        format!("{}/{name}:{VERSION}", self.0.as_deref().unwrap_or(NO_REGISTRY))
    }

    pub(crate) fn chart(&self) -> anyhow::Result<Tree> {
        let mut chart = Tree::read(Path::new(WORKSPACE).join("deploy/helm"))?;
        if let Some(registry) = &self.0 {
            let named = format!("repository: {registry}/latchkey");
            let values = replaced("deploy/helm/latchkey/values.yaml", "repository: \"\"", &named)?;
            chart.file("latchkey/values.yaml", values);
        }
        Ok(chart)
    }

    pub(crate) fn compose_file(&self) -> anyhow::Result<Vec<u8>> {
        const FILE: &str = "deploy/compose/compose.yaml";
        if self.0.is_none() {
            return source(FILE);
        }
        let loaded = format!("{NO_REGISTRY}/latchkey:{VERSION}\n    pull_policy: never");
        replaced(FILE, &loaded, &self.image("latchkey"))
    }
}

/// A file of the workspace, with `new` in place of `old`.
fn replaced(path: &str, old: &str, new: &str) -> anyhow::Result<Vec<u8>> {
    let text = String::from_utf8(source(path)?)?;
    ensure!(
        text.matches(old).count() == 1,
        "cannot set the registry: {path} must have `{old}` once"
    );
    Ok(text.replace(old, new).into_bytes())
}
