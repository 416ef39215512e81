//! Authentication and authorisation: checks tokens, sessions and the one-time sign-in link.
//!
//! A request has a token or a session. The store keeps digests of tokens. The server caches them
//! for [`FRESH`], or while the store is down. So a revoked token and its sessions end within that
//! time.
//!
//! This module has no handlers, which are in `sign_in`. It knows neither the audit log nor keys.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use latchkey_api::problem::Code;
use latchkey_core::hex;
use latchkey_state::Driver;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;
use tokio::time::Instant;

mod actor;
pub(super) mod author;
pub(crate) mod extract;
pub(super) mod names;
pub(crate) mod scope;
pub(crate) mod sender;
pub(super) mod sessions;
pub(super) mod signature;
pub(super) mod tokens;

pub use actor::Actor;
use sessions::{Sessions, Use};
use tokens::{Token, digest};

use crate::GatewaySecrets;
use crate::http::problem::ApiError;
use crate::secrets::random::random_hex;
use crate::settings::{AdminSettings, Rights};

/// How old the copy of the tokens may be.
const FRESH: Duration = Duration::from_secs(2);

/// How long the sign-in link that the server prints is valid. Standard output often ends up in a
/// journal.
const SIGN_IN_LINK_LIFE: Duration = Duration::from_secs(600);

/// How the actor (the authenticated caller) signed in. It is stored, so that their rights can be
/// checked again later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Proof {
    /// With the token that has this id.
    Token(String),
    /// With the sign-in link that the server with this id printed. It ends with that server, or the
    /// first token.
    #[serde(rename = "Link")]
    SignInLink(String),
    /// With single sign-on. The provider gave the user's name and groups, and the groups give the
    /// rights.
    Sso {
        name: String,
        #[serde(default)]
        groups: Vec<String>,
    },
}

/// The secret part of the sign-in link.
struct SignInCode {
    digest: String,
    ends_at: Instant,
}

/// Tokens, sessions, and the sign-in link.
pub(super) struct Access {
    /// The cached tokens, and when their read began.
    tokens: Mutex<Option<(Instant, Vec<Token>)>>,
    /// How often a refresh was asked for, as after an unknown token.
    misses: AtomicU64,
    /// The value of `misses` when the last refresh began. That read serves all those callers.
    misses_covered: tokio::sync::Mutex<u64>,
    pub(super) sessions: Sessions,
    sign_in_code: Mutex<Option<SignInCode>>,
    /// This server's id.
    server: String,
    secrets: GatewaySecrets,
    groups: Vec<(String, Rights)>,
}

// === impl Access ===

impl Access {
    pub(super) fn new(settings: &AdminSettings) -> Self {
        Self {
            tokens: Mutex::new(None),
            misses: AtomicU64::new(0),
            misses_covered: tokio::sync::Mutex::new(0),
            sessions: Sessions::default(),
            sign_in_code: Mutex::new(None),
            server: random_hex::<8>(),
            secrets: settings.secrets.clone(),
            groups: settings.sso.iter().flat_map(|sso| sso.groups.clone()).collect(),
        }
    }

    /// The stored token for the secret text `token`. `None` if it is unknown or revoked, and an
    /// error if it has expired or is in doubt.
    pub(super) async fn by_token(
        &self,
        driver: &Driver,
        token: &[u8],
    ) -> Result<Option<Token>, ApiError> {
        let presented = hex::encode(&digest(token));
        let mut found = find_by_digest(self.all_tokens(driver).await?, &presented);
        if found.is_none() {
            self.refresh_tokens(driver).await;
            found = find_by_digest(self.all_tokens(driver).await?, &presented);
        }

        let Some(token) = found else { return Ok(None) };
        if let Some(expired_at) = token.expired_at(driver.moment().now) {
            let end = crate::time_text::rfc3339(expired_at);
            let why = format!(
                "This token expired on {end}. Create a new one on the server with `latchkey token \
                 create`."
            );
            return Err(ApiError::unusable_token(Code::Unauthenticated, why));
        }
        if is_in_doubt(driver, &token) {
            let why = "The store has lost data, so this token may have been revoked. On the \
                       server, check `latchkey token list`, then run `latchkey token confirm`.";
            return Err(ApiError::unusable_token(Code::Unauthenticated, why));
        }
        Ok(Some(token))
    }

    /// Reads the tokens again, so that a new one works at once. Anyone can cause this with a wrong
    /// token, so callers share a read that has begun after they arrived.
    pub(super) async fn refresh_tokens(&self, driver: &Driver) {
        let arrival = self.misses.fetch_add(1, Ordering::SeqCst);
        let mut covered = self.misses_covered.lock().await;
        if *covered <= arrival {
            let misses = self.misses.load(Ordering::SeqCst);
            // During an outage, the old copy decides.
            let _ = self.read_tokens(driver).await;
            *covered = misses;
        }
    }

    /// The owner of a session. Revoking a token ends its sessions.
    pub(super) async fn by_session(
        &self,
        driver: &Driver,
        session: &str,
        use_of: Use,
    ) -> Result<Option<Actor>, ApiError> {
        let signer = self.secrets.signer().await;
        let Some((proof, is_signed)) =
            self.sessions.proof(driver, &signer, session, use_of).await?
        else {
            return Ok(None);
        };
        let actor = self.by_proof(driver, proof).await?;
        Ok(actor.map(|mut actor| {
            // Both the session and its token must be signed with the gateways' secret.
            actor.is_signed &= is_signed;
            actor
        }))
    }

    /// The user who signed in with `proof`, with the rights that they have now.
    pub(super) async fn by_proof(
        &self,
        driver: &Driver,
        proof: Proof,
    ) -> Result<Option<Actor>, ApiError> {
        let actor = match &proof {
            // The link is valid only on the server that printed it, and only until a token exists.
            Proof::SignInLink(server) => {
                let is_valid = *server == self.server && self.all_tokens(driver).await?.is_empty();
                is_valid.then(|| Actor::without_token(author::LOCAL_USER, ""))
            }
            Proof::Sso { name, groups } => {
                let rights = self.rights(groups);
                let is_signed = true;
                (!rights.is_empty()).then(|| Actor::new(name.clone(), rights, is_signed))
            }
            Proof::Token(id) => {
                let mut tokens = self.tokens(driver).await?.into_iter();
                tokens
                    .find(|token| token.info.id == *id && !is_in_doubt(driver, token))
                    .map(Actor::from)
            }
        };
        Ok(actor.map(|actor| actor.with_proof(proof)))
    }

    /// The rights of each of `groups` that has any.
    pub(super) fn rights(&self, groups: &[String]) -> Vec<Rights> {
        let all = self.groups.iter().filter(|(group, _)| groups.contains(group));
        all.map(|(_, rights)| rights.clone()).collect()
    }

    /// The proof for a user of the sign-in link.
    pub(super) fn sign_in_link_proof(&self) -> Proof {
        Proof::SignInLink(self.server.clone())
    }

    /// A code for the sign-in link. It replaces the last code.
    pub(super) fn new_sign_in_code(&self) -> String {
        let code = random_hex::<24>();
        let ends_at = Instant::now() + SIGN_IN_LINK_LIFE;
        *self.sign_in_code.lock() = Some(SignInCode { digest: digest_hex(&code), ends_at });
        code
    }

    /// Whether this is the code. It is valid once, and only until a token exists.
    pub(super) async fn take_sign_in_code(
        &self,
        driver: &Driver,
        code: &str,
    ) -> Result<bool, ApiError> {
        let code = digest_hex(code);
        let is_valid = |valid: &mut SignInCode| {
            Instant::now() < valid.ends_at
                && bool::from(valid.digest.as_bytes().ct_eq(code.as_bytes()))
        };
        let taken = self.sign_in_code.lock().take_if(is_valid).is_some();
        Ok(taken && tokens::texts(driver).await?.is_empty())
    }

    /// The ids of the valid tokens with this name.
    pub(super) async fn token_ids(
        &self,
        driver: &Driver,
        name: &str,
    ) -> Result<Vec<String>, ApiError> {
        let tokens =
            self.tokens(driver).await?.into_iter().filter(|token| !is_in_doubt(driver, token));
        Ok(tokens.filter(|token| token.info.name == name).map(|token| token.info.id).collect())
    }

    /// All tokens that have not expired.
    async fn tokens(&self, driver: &Driver) -> Result<Vec<Token>, ApiError> {
        let mut tokens = self.all_tokens(driver).await?;
        let now = driver.moment().now;
        tokens.retain(|token| token.expired_at(now).is_none());
        Ok(tokens)
    }

    async fn all_tokens(&self, driver: &Driver) -> Result<Vec<Token>, ApiError> {
        let cached = self.tokens.lock().clone();
        if let Some((read_at, tokens)) = &cached
            && read_at.elapsed() < FRESH
        {
            return Ok(tokens.clone());
        }

        match (self.read_tokens(driver).await, cached) {
            // Keep the old copy, so that operators can sign in during an outage.
            (Ok(tokens), _) | (Err(_), Some((_, tokens))) => Ok(tokens),
            (Err(error), None) => Err(error),
        }
    }

    /// Replaces the copy of the tokens. A copy is as old as the start of its read, so a slow read
    /// cannot bring back a token that was revoked meanwhile.
    pub(super) async fn read_tokens(&self, driver: &Driver) -> Result<Vec<Token>, ApiError> {
        let began = Instant::now();
        let tokens = tokens::all(driver, &self.secrets.signer().await).await?;
        let mut cached = self.tokens.lock();
        if cached.as_ref().is_none_or(|(read_at, _)| *read_at <= began) {
            *cached = Some((began, tokens.clone()));
        }
        Ok(tokens)
    }
}

/// Compares with every token, also after a match, so that the time does not reveal which one fits.
fn find_by_digest(tokens: Vec<Token>, digest: &str) -> Option<Token> {
    tokens
        .into_iter()
        .filter(|token| bool::from(token.digest.as_bytes().ct_eq(digest.as_bytes())))
        .reduce(|_, last| last)
}

/// Whether the store has lost data since the token was created, so that its revocation may be lost
/// too. `latchkey token confirm` ends that.
fn is_in_doubt(driver: &Driver, token: &Token) -> bool {
    token.info.created_at_us < driver.doubts_tokens_before()
}

fn digest_hex(text: &str) -> String {
    hex::encode(&digest(text.as_bytes()))
}
