//! `latchkey init`: sets up a production server with its settings, its secrets and the first
//! operator's token. It also creates the store and its *stamp*, the entry with the store's id and
//! the time of the last write.
//!
//! It looks first, and writes only if nothing stands in the way. Each step then adds what is
//! missing, so a run that was killed needs only another run. The order matters: a store with a
//! stamp always has its secrets saved, and settings never demand a store that has no stamp yet.

mod files;
mod obstacles;
mod package;
mod secrets;
mod settings;
mod target;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use latchkey_admin_api::setup::has_operator_token;
use latchkey_admin_api::{AuditLog, GatewaySecrets, Rights, check_token_name};
use latchkey_api::access::Role;
use latchkey_state::Driver;

use self::secrets::Secrets;
use self::settings::Settings;
use super::shared::failure::Failure;
use super::shared::open_store::announce;
use super::token::create_audited;
use crate::config::{Variables, prepared, process_variables};
use crate::output::{print, print_aside};

/// As for `latchkey token create`.
const TOKEN_LIFETIME: Duration = Duration::from_secs(90 * 24 * 3_600);

pub(crate) const HELP: &str = "\
It writes these files into one folder:
  server.toml   the settings. An existing file gets only the lines that it lacks
  server.env    the server's secrets, and the store's URL if that has a password
  server.store  which store this is. The server then starts on no other, whatever server.toml says
  latchkey.env  the gateways' secrets, unless you have them already

From then on, `latchkey serve`, `token` and `store` find these settings without --config.
Standard output has only the token.

Exit codes:
  0  done, or already done
  1  not done, such as because your keys are in another store
  2  wrong usage, or an invalid setting
  3  the store is unavailable

Examples:
  latchkey init --store 'postgres://latchkey@db.internal/latchkey?password_file=store-password'
  sudo latchkey init --config /etc/latchkey/server.toml --store sqlite:/var/lib/latchkey/state.sqlite";

/// The arguments of `init`.
#[derive(Args, Debug)]
#[expect(clippy::doc_markdown, reason = "these comments are the flags' help: plain text")]
pub struct InitArguments {
    /// The store: sqlite:FILE, postgres://HOST/DATABASE or rediss://HOST. Other users can read flags, so pass a URL
    /// with a password in the variable
    #[arg(long, value_name = "URL", env = "LATCHKEY_STORE", hide_env_values = true)]
    store: String,
    /// The settings file [default: server.toml here, or the package's in /etc/latchkey if you may write there]
    #[arg(long, value_name = "FILE", env = "LATCHKEY_CONFIG")]
    config: Option<PathBuf>,
    /// IP address and port for gateways on other machines
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// The first operator's name, for the audit log
    #[arg(long, default_value = "operator")]
    name: String,
}

pub(crate) async fn run(arguments: &InitArguments) -> Result<(), Failure> {
    check_token_name(&arguments.name)?;
    let variables = process_variables();
    let target = target::Target::parse(&arguments.store)?;
    announce(&target.url);

    let settings = Settings::read(arguments.config.as_deref())?;
    package::check(&settings.file, &target.url)?;
    let secrets = Secrets::find(&settings, &variables)?;
    let is_in_use = obstacles::examine(&target, &settings, &variables).await?;
    if is_in_use {
        secrets.ensure_known()?;
    }

    let secret = secrets.save(&settings)?;
    let (driver, id) = target.create().await?;
    settings.save(&target, arguments.listen)?;

    let signer = GatewaySecrets::Text(secret.clone()).signer().await;
    let has_operator =
        has_operator_token(&driver, &signer).await.map_err(|error| target.failure(&error))?;
    // `server.store` says whether an earlier run has printed its token. Without that file, this may
    // be a further machine of a store that has its operators.
    let awaits_token = match &settings.prepared {
        Some(prepared) => !prepared.has_token,
        None => !has_operator,
    };
    settings.save_store(&target, id, !awaits_token, &variables)?;
    if awaits_token {
        print_token(&driver, secret, &arguments.name).await?;
        // A token that a killed run has not printed is of no use, so the next run makes another.
        settings.note_token()?;
    } else {
        print_aside(
            "The store has its operators already. `latchkey token create` makes another token.\n",
        );
    }

    let start = start_command(&settings, &variables);
    print_aside(&format!(
        "Next, start the server: {start}\nThen see what is left: latchkey check --production\n"
    ));
    Ok(())
}

fn start_command(settings: &Settings, variables: &Variables) -> String {
    if settings.is_of_package() {
        return "systemctl enable latchkey && systemctl restart latchkey".to_owned();
    }

    // `serve` needs no flag if these are the only settings that it finds.
    if let [only] = prepared::find_settings(variables).as_slice()
        && only.canonicalize().ok() == settings.file.canonicalize().ok()
    {
        return "latchkey serve".to_owned();
    }
    format!("latchkey serve --config {}", settings.file.display())
}

async fn print_token(driver: &Arc<Driver>, secret: String, name: &str) -> Result<(), Failure> {
    let secrets = GatewaySecrets::Text(secret);
    let signer = secrets.signer().await;
    let log = AuditLog::new(Arc::clone(driver), secrets);
    let may_see_bodies = false;
    let rights = Rights::everywhere(Role::Operator, may_see_bodies);
    let (_, token) =
        create_audited(driver, &log, &signer, name, rights, Some(TOKEN_LIFETIME)).await?;
    print_aside(
        "Created the first operator's token, for 90 days. Put it into LATCHKEY_ADMIN_TOKEN. It \
         won't be shown again.\n",
    );
    print(&format!("{token}\n"));
    Ok(())
}
