//! A user follows "Docker Compose" in `docs/install.md`.
//!
//! Their commands run as they are, in a network of their own. `docker.py` stands in for a container
//! engine, which test machines do not have.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use latchkey_tests::manual;
use latchkey_tests::tools::{Tools, fetched, program, redis_server};

use crate::{RELEASE, can_run, exposure, for_this_machine, output};

/// A user with all rights in a network of their own, whose processes end with the first one.
pub(crate) const ALONE: [&str; 8] =
    ["unshare", "--user", "--map-root-user", "--net", "--mount", "--pid", "--fork", "--kill-child"];

#[test]
fn the_commands_for_compose_lead_to_a_replay() -> anyhow::Result<()> {
    if !can_run(&[&ALONE[..], &["true"]].concat(), "the commands for Compose") {
        return Ok(());
    }
    let blocks = manual::snippets("docs/install.md", "Docker Compose", "sh")?;
    let commands = for_this_machine(&blocks.concat());
    let public = "curl -i http://localhost:10000/payments -H x-api-key:acme-demo-key -d amount=1";
    let commands = format!("{commands}\n{public}\necho\npython3 {} compose", exposure::SCRIPT);

    let folder = tempfile::tempdir()?;
    let (programs, home) = (folder.path().join("programs"), folder.path().join("home"));
    let state = folder.path().join("state");
    for folder in [&programs, &home, &home.join("target"), &state] {
        fs::create_dir(folder)?;
    }
    let docker = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/release/docker.py");
    symlink(docker, programs.join("docker"))?;
    symlink(&*RELEASE, home.join("target/dist"))?;

    let compose = fetched(&["compose"])?;
    let path = std::env::var("PATH")?;
    let mut user = program(Path::new(ALONE[0]));
    user.args(&ALONE[1..]).args(["bash", "-eu", "-c", &commands]).current_dir(&home);
    user.env("PATH", format!("{}:{path}", programs.display()));
    user.env("STATE", &state).env("COMPOSE", compose);
    user.env("ENVOY", Tools::find()?.envoy).env("REDIS", redis_server()?);
    user.env("REDIS_CLI", fetched(&["redis-cli"])?);
    let printed = output(&mut user)?;

    let count = |text: &str| printed.matches(text).count();
    assert_eq!(count("HTTP/1.1 201"), 2, "{printed}");
    assert_eq!(count("{\"payment\": 1}"), 2, "{printed}");
    assert_eq!(count("idempotent-replayed: true"), 1, "{printed}");
    assert!(printed.starts_with("lk_"), "no token: {printed}");
    assert_eq!(count("HTTP/1.1 401"), 1, "the example's key works: {printed}");
    assert_eq!(count(".sqlite has 1 key"), 1, "no backup: {printed}");
    exposure::assert_listed(&printed);
    Ok(())
}

/// `docker compose up` replaces a container only if this hash has changed.
#[test]
fn compose_notices_a_change_to_each_part_that_users_adapt() -> anyhow::Result<()> {
    let compose = fetched(&["compose"])?;
    let folder = tempfile::tempdir()?;
    let secrets = "LATCHKEY_SECRET=a\nLATCHKEY_TOKEN=b\nLATCHKEY_API_KEYS=c:d\n";
    fs::write(folder.path().join(".env"), secrets)?;
    let hash = |text: &str, service: &str| {
        fs::write(folder.path().join("compose.yaml"), text)?;
        output(program(&compose).args(["config", "--hash", service]).current_dir(folder.path()))
    };
    let file = include_str!("../../../deploy/compose/compose.yaml");
    assert_eq!(hash(file, "envoy")?, hash(file, "envoy")?);
    for (service, old, new) in [
        ("envoy", "\"/payments\"", "\"/refunds\""),
        ("envoy", "payments:8080", "payments:8081"),
        ("payments", "send_response(201)", "send_response(200)"),
    ] {
        assert_ne!(hash(file, service)?, hash(&file.replace(old, new), service)?, "{new}");
    }
    Ok(())
}
