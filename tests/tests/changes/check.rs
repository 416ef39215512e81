//! `latchkey check`, as a deployment calls it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context as _;
use latchkey_tests::tools::{Tools, program};
use serde_json::Value;

use crate::version::Version;

pub(crate) struct Report {
    /// The findings that are about the change.
    pub(crate) ids: BTreeSet<String>,
    /// Whether the exit code stops a deployment.
    pub(crate) fails: bool,
    /// The new version with all fixes, if the check has any.
    pub(crate) fixed: Option<Version>,
}

pub(crate) fn against(new: &Version, old: &Version) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("new.json"), new.file.to_string())?;
    std::fs::write(folder.path().join("old.json"), old.file.to_string())?;
    let (findings, fails) = check(folder.path(), &["new.json", "--against", "old.json"])?;
    let mut fixed = None;
    for fix in findings.iter().map(|it| &it["fix"]).filter(|fix| fix.is_object()) {
        let file = &mut fixed.get_or_insert_with(|| new.clone()).file;
        let pointer = fix["pointer"].as_str().and_then(|it| it.rsplit_once('/'));
        let (parent, field) = pointer.context("invalid pointer")?;
        file.pointer_mut(parent).context("unknown pointer")?[field] = fix["value"].clone();
    }
    // These are about the new file alone, and not about the change.
    let of_the_file = ["rule-shadowed", "key-optional-by-default"];
    let ids =
        ids(&findings).filter(|id| !id.starts_with("client") && !of_the_file.contains(&&**id));
    Ok(Report { ids: ids.collect(), fails, fixed })
}

/// The findings about the Envoy with this admin endpoint.
pub(crate) fn running(admin: SocketAddr) -> anyhow::Result<Vec<String>> {
    let (findings, _) = check(".".as_ref(), &["--envoy", &format!("http://{admin}")])?;
    Ok(ids(&findings).collect())
}

fn ids(findings: &[Value]) -> impl Iterator<Item = String> {
    findings.iter().filter_map(|it| it["id"].as_str()).map(str::to_owned)
}

fn check(folder: &Path, arguments: &[&str]) -> anyhow::Result<(Vec<Value>, bool)> {
    let mut command = program(&Tools::find()?.latchkey);
    let output = command.current_dir(folder).args(["check", "--json"]).args(arguments).output()?;
    let mut report: Value = serde_json::from_slice(&output.stdout)
        .with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    Ok((serde_json::from_value(report["findings"].take())?, !output.status.success()))
}
