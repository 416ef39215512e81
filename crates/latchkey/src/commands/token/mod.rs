//! `latchkey token`: manages operators' tokens for the admin API and the dashboard. It opens the
//! store itself.
//!
//! If you can open the store, you may create tokens: the first one has to come from somewhere.
//! Creating and revoking leave an entry in the audit log.

mod arguments;

use std::time::Duration;

use latchkey_admin_api::{
    AuditLog, GatewaySecrets, Rights, Signer, audit_entry, create_token, parse_token, remove_token,
    token_infos, token_texts,
};
use latchkey_api::Named as _;
use latchkey_api::access::{Role, TokenInfo, TokenList, TokenWarning};
use latchkey_api::audit::{Action, AuditEntry, Phase};
use latchkey_core::time::StoreTime;
use latchkey_state::{Driver, StoreError};
use serde::Serialize;

use super::shared::failure::Failure;
use super::shared::open_store;
use super::shared::open_store::{Absent, StoreArguments};
use super::shared::table::Table;
use crate::config::resolve_secrets;
use crate::output::{print, print_aside, print_json};
use crate::text;
use arguments::{CreateArguments, RevokeArguments};

pub(crate) use arguments::{HELP, TokenCommand};

/// What to do about tokens [in doubt](in_doubt).
pub(super) const IN_DOUBT: &str = "The store may have lost that you revoked a token, so servers \
    reject those from before the loss. Revoke it again with `latchkey token revoke ID`, then run \
    `latchkey token confirm`.";

/// What to do about the warnings of `token list`.
const ADVICE: [(TokenWarning, &str); 3] = [
    (TokenWarning::NoSecret, "the token cannot resolve keys or open responses. Create a new one."),
    (
        TokenWarning::UnknownSecret,
        "the token cannot resolve keys or open responses. Give a server the old secret after the \
         new one, or create a new token.",
    ),
    (
        TokenWarning::OlderSecret,
        "keep that secret until this warning is gone. A server that has the new secret first signs \
         the token again within ten seconds.",
    ),
];

/// A new token, for programs.
#[derive(Serialize)]
struct Created<'a> {
    token: &'a str,
    #[serde(flatten)]
    info: &'a TokenInfo,
}

/// The subcommand.
pub(crate) async fn run(command: &TokenCommand) -> Result<(), Failure> {
    match command {
        TokenCommand::Create(arguments) => create(arguments).await,
        TokenCommand::List(store) => list(store).await,
        TokenCommand::Revoke(arguments) => revoke(arguments).await,
        TokenCommand::Confirm(store) => confirm(store).await,
    }
}

async fn create(arguments: &CreateArguments) -> Result<(), Failure> {
    let CreateArguments { name, role, bodies, namespaces, expires, store } = arguments;
    let (driver, location) = open_store::open(store, Absent::Make).await?;
    let secrets = resolve_secrets(store.config.as_deref(), &store.flags(), store.variables())?;
    let signer = secrets.signer().await;

    let rights = Rights { role: *role, may_see_bodies: *bodies, namespaces: namespaces.clone() };
    let log = open_store::audit_log_to_append(&driver, store).await?;
    let (info, secret) = create_audited(&driver, &log, &signer, name, rights, expires.0).await?;

    print_aside(&format!(
        "Created token {} for {} ({}) in {location}. It expires: {}. Copy it now. It won't be \
         shown again.\n",
        info.id,
        text::shown(&info.name),
        rights_in_words(&info),
        expiry(&info),
    ));
    if token_texts(&driver).await.is_ok_and(|all| all.len() == 1) {
        print_aside("From now on, the dashboard needs a token or single sign-on.\n");
    }
    if matches!(secrets, GatewaySecrets::None) && *role == Role::Operator {
        print_aside(
            "It cannot resolve keys or open responses. For that, set LATCHKEY_SECRET or \
             LATCHKEY_SECRET_FILE before you create a token.\n",
        );
    }

    if store.json {
        // It has only texts and numbers, so serialising cannot fail.
        let created = Created { token: &secret, info: &info };
        print_json(&serde_json::to_string(&created).unwrap_or_default());
    } else {
        print(&format!("{secret}\n"));
    }
    Ok(())
}

/// Creates a token, and returns its description and its secret text. If the audit log cannot record
/// that, it removes the token again.
pub(super) async fn create_audited(
    driver: &Driver,
    log: &AuditLog,
    signer: &Signer,
    name: &str,
    rights: Rights,
    lifetime: Option<Duration>,
) -> Result<(TokenInfo, String), Failure> {
    let (info, secret) = create_token(driver, signer, name, rights, lifetime).await?;
    if let Err(error) = audit(driver, log, Action::CreateToken, &info).await {
        let rest = match remove_token(driver, &info.id).await {
            Ok(_) => "No token was created.".to_owned(),
            Err(_) => format!("An unused token is left. Revoke {}.", info.id),
        };
        return Err(Failure::Unreachable(format!(
            "The audit log cannot be written: {error}. {rest}"
        )));
    }
    Ok((info, secret))
}

async fn list(arguments: &StoreArguments) -> Result<(), Failure> {
    let (driver, location) = open_store::open(arguments, Absent::Tell).await?;
    // Without the secret, the list only lacks its warnings about signatures.
    let secrets =
        resolve_secrets(arguments.config.as_deref(), &arguments.flags(), arguments.variables());
    let signer = secrets.unwrap_or_default().signer().await;
    let tokens = listed(&driver, &signer).await?;
    if arguments.json {
        print_json(&serde_json::to_string(&TokenList { tokens }).unwrap_or_default());
        return Ok(());
    }

    let mut head = vec!["ID", "NAME", "ROLE", "BODIES", "CREATED", "EXPIRES", "NAMESPACES"];
    let has_warnings = tokens.iter().any(|token| token.warning.is_some());
    if has_warnings {
        head.push("WARNING");
    }

    let mut table = Table::new(&head);
    for token in &tokens {
        let mut cells = vec![
            token.id.clone(),
            token.name.clone(),
            token.role.name().to_owned(),
            text::yes_no(token.may_see_bodies),
            text::time(token.created_at_us),
            expiry(token),
            text::namespaces(&token.namespaces),
        ];
        if has_warnings {
            cells.push(warning(token));
        }
        table.add(cells);
    }
    table.print(&format!("No tokens in {location}.\n"));

    for (warning, advice) in ADVICE {
        if tokens.iter().any(|token| token.warning == Some(warning.into())) {
            print_aside(&format!("{}: {advice}\n", warning.label()));
        }
    }
    if !in_doubt(&driver).await?.tokens.is_empty() {
        print_aside(&format!("{IN_DOUBT}\n"));
    }
    Ok(())
}

async fn confirm(arguments: &StoreArguments) -> Result<(), Failure> {
    let (driver, location) = open_store::open(arguments, Absent::Tell).await?;
    let log = open_store::audit_log_to_append(&driver, arguments).await?;

    let InDoubt { tokens, before: doubted_before } = in_doubt(&driver).await?;
    for token in &tokens {
        audit(&driver, &log, Action::ConfirmTokens, token).await.map_err(unavailable)?;
    }
    if !tokens.is_empty() {
        driver
            .change_stamps(|stamp, _| stamp.confirm_tokens(doubted_before))
            .await
            .map_err(unavailable)?;
    }

    print_aside(&match tokens.len() {
        0 => format!("No token in {location} needs to be confirmed.\n"),
        count => format!(
            "Confirmed tokens in {location}: {count}. Servers accept them within two seconds.\n"
        ),
    });
    if arguments.json {
        print_json(&serde_json::to_string(&TokenList { tokens }).unwrap_or_default());
    }
    Ok(())
}

/// The tokens that servers reject until you confirm them. They are older than a loss of data, so
/// the store may have lost that one was revoked.
pub(super) struct InDoubt {
    pub(super) tokens: Vec<TokenInfo>,
    /// They were all created before this time.
    before: StoreTime,
}

pub(super) async fn in_doubt(driver: &Driver) -> Result<InDoubt, Failure> {
    // The *stamp*, the store's entry about itself, has the time before which tokens are distrusted,
    // or 0.
    let stamps = driver.stamps().await.map_err(unavailable)?;
    let before =
        stamps.iter().map(|stamp| stamp.doubts_tokens_before_us).max().unwrap_or(StoreTime(0));
    let mut tokens = token_infos(driver).await.map_err(unavailable)?;
    tokens.retain(|token| token.created_at_us < before);
    Ok(InDoubt { tokens, before })
}

async fn revoke(arguments: &RevokeArguments) -> Result<(), Failure> {
    let RevokeArguments { id, store } = arguments;
    let (driver, location) = open_store::open(store, Absent::Tell).await?;
    let log = open_store::audit_log_to_append(&driver, store).await?;

    let known = all(&driver).await?.into_iter().find(|token| token.id == *id);
    if !remove_token(&driver, id).await.map_err(unavailable)? {
        return Err(Failure::NotDone(format!(
            "No token with the id {} in {location}. `latchkey token list` shows all ids.",
            text::shown(id)
        )));
    }

    // A damaged token can be revoked too. Only its id is known, so the other fields are fillers.
    let info = known.unwrap_or_else(|| TokenInfo {
        id: id.clone(),
        name: String::new(),
        role: Role::Viewer,
        may_see_bodies: false,
        namespaces: Vec::new(),
        created_at_us: StoreTime(0),
        expires_at_us: None,
        warning: None,
    });
    audit(&driver, &log, Action::RevokeToken, &info).await.map_err(|error| {
        Failure::Unreachable(format!("Token {id} is revoked, but not in the audit log: {error}."))
    })?;

    print_aside(&format!(
        "Revoked token {id} of {} in {location}. Servers reject it within two seconds.\n",
        text::shown(&info.name)
    ));
    if store.json {
        print_json(&serde_json::to_string(&info).unwrap_or_default());
    }
    Ok(())
}

/// All tokens that can be read.
pub(super) async fn all(driver: &Driver) -> Result<Vec<TokenInfo>, Failure> {
    listed(driver, &Signer::default()).await
}

/// The same, with warnings about signatures if `signer` has a secret.
async fn listed(driver: &Driver, signer: &Signer) -> Result<Vec<TokenInfo>, Failure> {
    let mut all = Vec::new();
    for (id, text) in token_texts(driver).await.map_err(unavailable)? {
        match parse_token(&id, &text, signer) {
            Ok(token) => all.push(token.listed(signer, driver.moment().now)),
            Err(error) => print_aside(&format!(
                "Token {} is damaged, and servers reject it: {error}.\n",
                text::shown(&id)
            )),
        }
    }
    Ok(all)
}

async fn audit(
    driver: &Driver,
    log: &AuditLog,
    action: Action,
    token: &TokenInfo,
) -> Result<(), StoreError> {
    let entry = AuditEntry {
        phase: Phase::Outcome,
        reason: format!("{} ({})", token.name, rights_in_words(token)),
        subject: Some(token.id.clone()),
        ..audit_entry(driver, &open_store::actor(), action)
    };
    log.append(&[entry]).await.map(drop)
}

fn expiry(token: &TokenInfo) -> String {
    token.expires_at_us.map_or_else(|| "never".to_owned(), text::time)
}

fn warning(token: &TokenInfo) -> String {
    match token.warning {
        Some(warning) if warning == TokenWarning::Expired => {
            format!("Expired on {}", expiry(token))
        }
        Some(warning) => warning.text(TokenWarning::label).to_owned(),
        None => String::new(),
    }
}

/// What a token's bearer may do, in words.
fn rights_in_words(token: &TokenInfo) -> String {
    let bodies = if token.may_see_bodies { ", can see bodies" } else { "" };
    let only = if token.namespaces.is_empty() { "" } else { ", only in " };
    format!("{}{bodies}{only}{}", token.role.name(), text::shown(&token.namespaces.join(", ")))
}

#[expect(clippy::needless_pass_by_value, reason = "the form that map_err takes")]
fn unavailable(error: StoreError) -> Failure {
    Failure::Unreachable(format!("{error}."))
}
