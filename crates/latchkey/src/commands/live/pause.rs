//! `latchkey pause` and `latchkey resume`: stop an endpoint for a while.

use std::collections::BTreeSet;

use clap::Args;
use latchkey_core::config::{Config, PathMatch, Target};

use super::GatewayArguments;
use super::gateway::Gateway;
use crate::commands::shared::failure::Failure;
use crate::output::{print, print_aside};

/// The arguments of `pause`.
#[derive(Args, Debug)]
pub struct PauseArguments {
    /// How the endpoint's path starts, as clients send it. A template such as /carts/{cart}/complete must
    /// match the whole path
    path: String,

    #[command(flatten)]
    gateway: GatewayArguments,
}

/// The arguments of `resume`.
#[derive(Args, Debug)]
pub struct ResumeArguments {
    /// A path as you have paused it [default: all]
    path: Option<String>,

    #[command(flatten)]
    gateway: GatewayArguments,
}

pub(crate) async fn pause(
    PauseArguments { path, gateway }: &PauseArguments,
) -> Result<(), Failure> {
    let mut gateway = Gateway::open(gateway).await?;
    if let Err(error) = gateway.files[0].pausing(std::slice::from_ref(path), &[]) {
        return Err(Failure::Usage(format!("cannot pause {path}: {}", error.reason)));
    }
    let mut paths = gateway.paused_paths()?;
    paths.insert(path.clone());
    set_paused_paths(&mut gateway, paths).await?;

    print_aside(&what_stays_open(&gateway.files[0].config()?, path));
    for listener in gateway.installed.unguarded_listeners() {
        print_aside(&format!("The pause does not stop {listener}, which has no Latchkey.\n"));
    }
    if gateway.awaits_restart() {
        print_aside("Until Envoy restarts, the pause misses listeners that got Latchkey lately.\n");
    }
    Ok(())
}

/// Shows a mistyped `path`, and the other ways to its endpoint that the rule knows.
fn what_stays_open(config: &Config, path: &str) -> String {
    fn target(path: &str) -> Target<'_> {
        Target::new(Vec::new(), b"", path.as_bytes())
    }

    let Some(rule) = config.rules.iter().find(|rule| rule.matches.has_path(&target(path))) else {
        return format!("No rule guards {path} itself. Check its spelling.\n");
    };
    let paths = rule.matches.paths.iter().filter_map(|listed| match listed {
        PathMatch::Prefix(path) | PathMatch::Exact(path) => Some(path.as_str()),
        PathMatch::Regex(regex) => regex.template(),
    });
    let open: Vec<_> = paths.filter(|path| !config.paused.has_path(&target(path))).collect();
    if open.is_empty() {
        return String::new();
    }
    format!("Other requests of the rule `{}` go on: {}\n", rule.name, open.join(", "))
}

pub(crate) async fn resume(arguments: &ResumeArguments) -> Result<(), Failure> {
    let mut gateway = Gateway::open(&arguments.gateway).await?;
    let mut paths = gateway.paused_paths()?;
    match &arguments.path {
        Some(path) if !paths.is_empty() && !paths.contains(path) => {
            let paths = Vec::from_iter(paths).join(", ");
            return Err(Failure::Usage(format!("{path} is not among the paused paths: {paths}")));
        }
        Some(path) => paths.retain(|paused| paused != path),
        None => paths.clear(),
    }
    set_paused_paths(&mut gateway, paths).await?;

    if gateway.is_switching()? {
        let reason = "A switch to enforcing is still paused. Finish it with `latchkey apply`.";
        return Err(Failure::NotDone(reason.to_owned()));
    }
    Ok(())
}

/// Changes the files that Envoy runs, and those that it will start with.
async fn set_paused_paths(gateway: &mut Gateway, paths: BTreeSet<String>) -> Result<(), Failure> {
    let paths = Vec::from_iter(paths);
    let mut files = Vec::new();
    for file in &gateway.files {
        files.push(file.pausing(&paths, &file.config()?.paused.rules)?);
    }
    gateway.load(files).await?;

    let list = paths.join(", ");
    print(&match (gateway.is_write_only(), paths.is_empty()) {
        (false, true) => "No path is paused.\n".to_owned(),
        (false, false) => format!("Paused until `latchkey resume`: {list}\n"),
        (true, true) => "The files pause no path.\n".to_owned(),
        (true, false) => format!("Once a gateway has the files, it pauses {list}\n"),
    });
    print(&gateway.summary());
    Ok(())
}
