//! Creates and stores operators' tokens, checks their names, and limits their number.
//!
//! A token is random, shown once, and stored as a digest.
//!
//! Its row is signed with the secret that the gateways share, so that the store's administrators
//! cannot add a token that opens or records responses.

use std::time::Duration;

use latchkey_api::access::{Role, TokenInfo, TokenWarning};
use latchkey_core::hex;
use latchkey_core::time::StoreTime;
use latchkey_state::tables::{ListedRow, PlainText, RevokedTokens, Table};
use latchkey_state::{Collection, Driver, Kept, Name, StoreError};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::names;
use crate::secrets::random::random_hex;
use crate::secrets::{Signature, Signer};
use crate::settings::Rights;

/// What a token begins with, so that scanners for secrets know it.
const PREFIX: &str = "lk_";

/// What the stored text of a token with namespaces begins with.
const LIMITED: &str = "limited ";

/// The most tokens that have not expired: every request is compared with each token.
pub(crate) const TOKENS_MAX: usize = 256;

/// How many expired tokens stay, so that their users learn why they are rejected. Servers read
/// twice [`TOKENS_MAX`] entries, which must be enough for both kinds.
pub(crate) const EXPIRED_MAX: usize = 128;

/// How long an id is.
const ID_BYTES: usize = 6;

/// The longest name, in characters.
pub(crate) const NAME_MAX: usize = 64;

/// A token, as it is kept.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// What operators see of it.
    #[serde(flatten)]
    pub info: TokenInfo,
    /// SHA-256 over the token, in hexadecimal.
    pub(super) digest: String,
    /// With which of the gateways' secrets it is signed.
    #[serde(skip)]
    pub(super) signature: Signature,
}

impl Token {
    /// When it expired, in µs since the Unix epoch, if it has.
    pub(super) fn expired_at(&self, now: StoreTime) -> Option<StoreTime> {
        self.info.expires_at_us.filter(|end| *end <= now)
    }

    pub(super) fn rights(&self) -> Rights {
        let TokenInfo { role, may_see_bodies, namespaces, .. } = self.info.clone();
        Rights { role, may_see_bodies, namespaces }
    }

    /// What lists show, with a warning if it needs one. `signer` is the one that has read the
    /// token.
    #[must_use]
    pub fn listed(self, signer: &Signer, now: StoreTime) -> TokenInfo {
        // Only tokens that can record or open responses need a valid signature.
        let needs_secret = self.info.role == Role::Operator || self.info.may_see_bodies;
        let warning = if self.expired_at(now).is_some() {
            Some(TokenWarning::Expired)
        } else if needs_secret && signer.has_secret() {
            match self.signature {
                Signature::FirstSecret => None,
                Signature::OlderSecret => Some(TokenWarning::OlderSecret),
                Signature::UnknownSecret => Some(TokenWarning::UnknownSecret),
                Signature::Missing => Some(TokenWarning::NoSecret),
            }
        } else {
            None
        };
        TokenInfo { warning: warning.map(Into::into), ..self.info }
    }
}

/// Why a token was not created.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The name is invalid.
    #[error(
        "a token's name must have 1 to {NAME_MAX} characters, and no invisible ones, such as a tab \
         or a zero-width space"
    )]
    Name,
    /// The name could be taken for a service that has answered a question.
    #[error(
        "a token's name must not contain \"(asked by Latchkey)\", which marks services in the \
         audit log; choose another name"
    )]
    NameOfService,
    /// The limit of tokens is reached.
    #[error("there are {TOKENS_MAX} tokens already; revoke unused ones")]
    TooMany,
    /// The store does not answer.
    #[error("{0}")]
    Store(#[from] StoreError),
}

/// Keeps a new token, and returns it with its secret. Without `life` it never expires.
///
/// # Errors
/// If the name is invalid, there are too many, or the store does not answer.
pub async fn create(
    driver: &Driver,
    signer: &Signer,
    name: &str,
    Rights { role, may_see_bodies, namespaces }: Rights,
    life: Option<Duration>,
) -> Result<(TokenInfo, String), TokenError> {
    check_name(name)?;
    make_room(driver).await?;

    let secret = format!("{PREFIX}{}", random_hex::<32>());
    let now = driver.moment().now;
    let info = TokenInfo {
        id: random_hex::<ID_BYTES>(),
        name: name.to_owned(),
        role,
        may_see_bodies,
        namespaces,
        created_at_us: now,
        expires_at_us: life.map(|life| now.plus(Duration::from_secs(life.as_secs()))),
        warning: None,
    };
    let digest = hex::encode(&digest(secret.as_bytes()));
    let token = Token { info, digest, signature: Signature::Missing };

    let start = if token.info.namespaces.is_empty() { "" } else { LIMITED };
    // Texts and numbers always serialise.
    let text = signer.sign(start.to_owned() + &serde_json::to_string(&token).unwrap_or_default());
    table(driver).add(name_of(&token.info.id), &text, Kept::Listed).await?;
    Ok((token.info, secret))
}

/// Fails if the limit of valid tokens is reached. Otherwise deletes the oldest expired tokens
/// beyond [`EXPIRED_MAX`].
async fn make_room(driver: &Driver) -> Result<(), TokenError> {
    let stored = texts(driver).await?;
    let now = driver.moment().now;
    let mut expired = Vec::new();
    for (id, text) in &stored {
        // An unreadable token counts, because a newer version may have written it.
        let token = parse(id, text, &Signer::default()).ok();
        if let Some(end) = token.and_then(|token| token.expired_at(now)) {
            expired.push((end, id));
        }
    }

    if stored.len() - expired.len() >= TOKENS_MAX {
        return Err(TokenError::TooMany);
    }
    expired.sort_unstable();
    for (_, id) in expired.iter().take(expired.len().saturating_sub(EXPIRED_MAX)) {
        table(driver).delete(name_of(id)).await?;
    }
    Ok(())
}

/// All tokens. An unreadable one is logged and gives no access.
pub(crate) async fn all(driver: &Driver, signer: &Signer) -> Result<Vec<Token>, StoreError> {
    let read = |(id, text): (String, String)| match parse(&id, &text, signer) {
        Ok(token) => Some(token),
        Err(error) => {
            tracing::error!(id, %error, "a token cannot be understood");
            None
        }
    };
    Ok(texts(driver).await?.into_iter().filter_map(read).collect())
}

/// What operators see of all tokens.
pub async fn infos(driver: &Driver) -> Result<Vec<TokenInfo>, StoreError> {
    let info =
        |(id, text): (String, String)| Some(parse(&id, &text, &Signer::default()).ok()?.info);
    Ok(texts(driver).await?.into_iter().filter_map(info).collect())
}

/// The token of this id, from its text in the store.
pub fn parse(id: &str, text: &str, signer: &Signer) -> serde_json::Result<Token> {
    let (text, signature) = Signature::split(text, signer);
    let mut token = serde_json::from_str::<Token>(text.strip_prefix(LIMITED).unwrap_or(text))?;
    token.signature = signature;
    id.clone_into(&mut token.info.id);
    Ok(token)
}

/// All tokens by their ids, as they are stored. A revoked one stays out, also if a backup has put
/// it back.
pub async fn texts(driver: &Driver) -> Result<Vec<(String, String)>, StoreError> {
    let table = table(driver);
    let revoked = RevokedTokens::new(driver.side_data());
    let (listed, revoked_ids) = tokio::try_join!(table.list(2 * TOKENS_MAX), revoked.ids())?;

    let mut texts = Vec::new();
    for ListedRow { name, row } in listed {
        let id = hex::encode(&name.0[..ID_BYTES]);
        if !revoked_ids.contains(&id) {
            // An unreadable token has an empty text, so that operators can see and revoke it.
            texts.push((id, row.unwrap_or_default()));
        }
    }
    Ok(texts)
}

/// The rows are texts, because a signature covers the exact text, with fields that this version may
/// not know.
pub(super) fn table(driver: &Driver) -> Table<String, PlainText> {
    Table::with_encoding(driver.side_data(), Collection::Tokens, PlainText)
}

/// Revokes the token of this id. Returns whether there was one.
pub async fn remove(driver: &Driver, id: &str) -> Result<bool, StoreError> {
    if !texts(driver).await?.iter().any(|(known, _)| known == id) {
        return Ok(false);
    }
    // Note the revocation, so that a backup cannot bring the token back. A full store rejects that
    // note but still deletes, so go on after a failure.
    let noted = RevokedTokens::new(driver.side_data()).add(&[id.to_owned()]).await;
    table(driver).delete(name_of(id)).await?;
    if let Err(error) = noted {
        tracing::warn!(id, %error, "a backup can bring a revoked token back");
    }
    Ok(true)
}

/// A token's name in the store: the id's bytes, filled up with zeros. An id that is not hexadecimal
/// gets only zeros, and no token has that name.
pub(super) fn name_of(id: &str) -> Name {
    let mut name = [0; 32];
    for (to, from) in name.iter_mut().zip(hex::decode(id).unwrap_or_default()) {
        *to = from;
    }
    Name(name)
}

pub(super) fn digest(token: &[u8]) -> [u8; 32] {
    Sha256::digest(token).into()
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.info.fmt(f)
    }
}

/// # Errors
/// If a token cannot have this name.
pub fn check_name(name: &str) -> Result<(), TokenError> {
    let is_name = !name.trim().is_empty() && name.chars().count() <= NAME_MAX;
    if !is_name || name.chars().any(names::is_invisible) {
        return Err(TokenError::Name);
    }
    if names::looks_like_service(name) {
        return Err(TokenError::NameOfService);
    }
    Ok(())
}
