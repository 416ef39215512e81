//! The client for the OIDC provider. It caches the provider's endpoints and signing keys.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use data_encoding::BASE64URL_NOPAD;
use openidconnect::core::{
    CoreAuthDisplay, CoreAuthPrompt, CoreAuthenticationFlow, CoreErrorResponseType,
    CoreGenderClaim, CoreJsonWebKey, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm,
    CoreProviderMetadata, CoreRevocableToken, CoreRevocationErrorResponse,
    CoreTokenIntrospectionResponse, CoreTokenType,
};
use openidconnect::{
    AdditionalClaims, AuthorizationCode, ClaimsVerificationError, Client, ClientId, ClientSecret,
    CsrfToken, EmptyExtraTokenFields, EndpointMaybeSet, EndpointNotSet, EndpointSet, HttpRequest,
    HttpResponse, IdTokenClaims, IdTokenFields, Nonce, PkceCodeChallenge, PkceCodeVerifier,
    RedirectUrl, Scope, StandardErrorResponse, StandardTokenResponse, TokenResponse as _,
};
use reqwest::Proxy;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::Instant;

use crate::http::client;
use crate::http::json_tree::count_values;
use crate::settings::SsoSettings;

/// How long a request to the provider may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long the provider's endpoints and keys are cached. Anyone can begin a sign-in, and that must
/// not flood the provider.
const FRESH: Duration = Duration::from_secs(60);

/// The shortest time between two reads, after a failure or for a token with an unknown key.
const TRY_AGAIN: Duration = Duration::from_secs(5);

/// The longest response of a provider, in bytes.
const BYTES_MAX: usize = 1 << 20;

/// Enough for a user with thousands of groups.
const VALUES_MAX: usize = 20_000;

/// The longest name of a user, in characters.
const NAME_MAX: usize = 100;

/// Optional information to ask for, if the provider has it.
const SCOPES: [&str; 3] = ["profile", "email", "groups"];

/// The groups in an ID token.
#[derive(Debug, Serialize, Deserialize)]
struct Groups {
    #[serde(default)]
    groups: Names,
}

/// Some providers write a single group without a list.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Names {
    Many(Vec<String>),
    One(String),
}

impl AdditionalClaims for Groups {}

impl Default for Names {
    fn default() -> Self {
        Self::Many(Vec::new())
    }
}

type Fields = IdTokenFields<
    Groups,
    EmptyExtraTokenFields,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm,
>;

type OidcClient = Client<
    Groups,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    StandardErrorResponse<CoreErrorResponseType>,
    StandardTokenResponse<Fields, CoreTokenType>,
    CoreTokenIntrospectionResponse,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

/// What proves that the browser that returns is the one that was sent away.
#[derive(Serialize, Deserialize)]
pub(super) struct Started {
    pub(super) state: String,
    nonce: Nonce,
    verifier: PkceCodeVerifier,
}

/// A user, as the provider describes them.
pub(super) struct User {
    /// The id, which never changes.
    pub(super) id: String,
    pub(super) name: String,
    pub(super) groups: Vec<String>,
    /// How long the provider's statement is valid.
    pub(super) life: Duration,
}

/// The provider's metadata or why there is none, and when it was read.
type Known = Option<(Instant, Result<Arc<CoreProviderMetadata>, String>)>;

pub(crate) struct Provider {
    settings: SsoSettings,
    http: OnceCell<reqwest::Client>,
    known: Mutex<Known>,
}

impl Provider {
    pub(crate) fn new(settings: SsoSettings) -> Self {
        Self { settings, http: OnceCell::new(), known: Mutex::default() }
    }

    /// Where to send the browser, and what it has to return with.
    pub(super) async fn start(&self, callback: String) -> Result<(String, Started), String> {
        let metadata = self.metadata(FRESH).await?;
        let client = self.client(&metadata, callback)?;
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let flow = CoreAuthenticationFlow::AuthorizationCode;
        let known = metadata.scopes_supported().map(Vec::as_slice).unwrap_or_default();
        let scopes = SCOPES.map(|scope| Scope::new(scope.to_owned()));
        let (url, state, nonce) = client
            .authorize_url(flow, CsrfToken::new_random, Nonce::new_random)
            .add_scopes(scopes.into_iter().filter(|scope| known.contains(scope)))
            .set_pkce_challenge(challenge)
            .url();
        Ok((url.into(), Started { state: state.into_secret(), nonce, verifier }))
    }

    /// The user who returned with `code`.
    pub(super) async fn finish(
        &self,
        callback: String,
        started: Started,
        code: String,
    ) -> Result<User, String> {
        let metadata = self.metadata(FRESH).await?;
        let client = self.client(&metadata, callback.clone())?;
        let request = client.exchange_code(AuthorizationCode::new(code));
        let request = request.map_err(|error| chain(&error))?.set_pkce_verifier(started.verifier);
        let http = self.http().await?;
        let response = request.request_async(&|request| send(http.clone(), request)).await;
        let response = response.map_err(|error| chain(&error))?;

        let token = response.id_token().ok_or("the provider returned no ID token")?;
        let mut claims = token.claims(&client.id_token_verifier(), &started.nonce);
        // The provider may have begun to sign with a new key. With one key, it may not send a key
        // id, so any failure of the signature counts.
        if matches!(claims, Err(ClaimsVerificationError::SignatureVerification(_))) {
            let metadata = self.metadata(TRY_AGAIN).await?;
            let client = self.client(&metadata, callback)?;
            claims = token.claims(&client.id_token_verifier(), &started.nonce);
        }
        let claims = claims.map_err(|error| chain(&error))?;
        // OpenID Connect Core 1.0, 3.1.3.7, which the library leaves to us.
        if claims.authorized_party().is_some_and(|party| **party != self.settings.client_id) {
            return Err("the ID token is for another party".to_owned());
        }
        Ok(user(claims))
    }

    async fn http(&self) -> Result<reqwest::Client, String> {
        let made = self.http.get_or_try_init(async || {
            let mut builder = client::builder(&self.settings.authorities).await?.timeout(TIMEOUT);
            // `ureq` only reads the proxy's environment variables here, because `reqwest` reads
            // them differently. For example, it ignores `*.example.com` in `NO_PROXY`.
            if let Some(proxy) = ureq::Proxy::try_from_env() {
                builder = builder.proxy(Proxy::custom(move |url| proxy_for(&proxy, url.as_str())));
            }
            builder.build().map_err(client::cause)
        });
        made.await.cloned()
    }

    fn client(
        &self,
        metadata: &CoreProviderMetadata,
        callback: String,
    ) -> Result<OidcClient, String> {
        let SsoSettings { client_id, client_secret_file, .. } = &self.settings;
        // Read for each sign-in, since administrators replace it.
        let secret = std::fs::read_to_string(client_secret_file)
            .map_err(|error| format!("cannot read admin_oidc_client_secret_file: {error}"))?;
        let id = ClientId::new(client_id.clone());
        let secret = ClientSecret::new(secret.trim().to_owned());
        let callback = RedirectUrl::new(callback).map_err(|error| error.to_string())?;
        let client = Client::from_provider_metadata(metadata.clone(), id, Some(secret));
        Ok(client.set_redirect_uri(callback))
    }

    /// The provider's endpoints and signing keys, by OIDC discovery unless the cache is younger
    /// than `max_age`. One request at a time reads them, and others wait for its result.
    async fn metadata(&self, max_age: Duration) -> Result<Arc<CoreProviderMetadata>, String> {
        let mut known = self.known.lock().await;
        if let Some((read_at, metadata)) = &*known
            && read_at.elapsed() < if metadata.is_ok() { max_age } else { TRY_AGAIN }
        {
            return metadata.clone();
        }

        let http = self.http().await?;
        let issuer = self.settings.issuer.clone();
        let send = |request| send(http.clone(), request);
        let read = CoreProviderMetadata::discover_async(issuer, &send).await;
        let metadata = read.map(Arc::new).map_err(|error| chain(&error));
        *known = Some((Instant::now(), metadata.clone()));
        metadata
    }
}

fn user(claims: &IdTokenClaims<Groups, CoreGenderClaim>) -> User {
    let id = claims.subject().as_str();
    let email = if claims.email_verified() == Some(false) { None } else { claims.email() };
    let name = email.map(|email| email.as_str());
    let name = name.or(claims.preferred_username().map(|name| name.as_str())).unwrap_or(id);
    let plain = |text: &str| text.chars().filter(|c| !c.is_control()).take(NAME_MAX).collect();
    User {
        id: plain(id),
        name: plain(name),
        groups: match &claims.additional_claims().groups {
            Names::Many(names) => names.clone(),
            Names::One(name) => vec![name.clone()],
        },
        life: (claims.expiration() - claims.issue_time()).to_std().unwrap_or_default(),
    }
}

async fn send(http: reqwest::Client, request: HttpRequest) -> io::Result<HttpResponse> {
    let failed = |error| io::Error::other(client::cause(error));
    let mut response = http.execute(request.try_into().map_err(failed)?).await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        if body.len() + chunk.len() > BYTES_MAX {
            return Err(io::Error::other(format!("the response has more than {BYTES_MAX} bytes")));
        }
        body.extend_from_slice(&chunk);
    }

    if values_with_tokens(&body) > VALUES_MAX {
        let why = format!("the response has more than {VALUES_MAX} JSON values");
        return Err(io::Error::other(why));
    }
    Ok(axum::http::Response::from(response).map(|_| body))
}

/// How many JSON values the OIDC library would keep in memory: those of the response, and those of
/// the parts of its ID token, which are JSON in Base64.
fn values_with_tokens(body: &[u8]) -> usize {
    #[derive(Deserialize)]
    struct Tokens {
        id_token: String,
    }
    let token =
        serde_json::from_slice(body).map(|tokens: Tokens| tokens.id_token).unwrap_or_default();
    let parts = token.split('.').filter_map(|part| BASE64URL_NOPAD.decode(part.as_bytes()).ok());
    count_values(body) + parts.map(|part| count_values(&part)).sum::<usize>()
}

/// An error with its causes.
fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}

/// The address of `proxy`, unless `NO_PROXY` exempts `url`. A SOCKS proxy is ignored.
fn proxy_for(proxy: &ureq::Proxy, url: &str) -> Option<String> {
    let is_http =
        matches!(proxy.protocol(), ureq::ProxyProtocol::Http | ureq::ProxyProtocol::Https);
    (is_http && !proxy.is_no_proxy(&url.parse().ok()?)).then(|| proxy.uri().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_values_inside_an_id_token_count_towards_the_limit() {
        let claims = format!("[{}0]", "0,".repeat(VALUES_MAX));
        let token = format!("e30.{}.c2ln", BASE64URL_NOPAD.encode(claims.as_bytes()));
        assert!(values_with_tokens(format!(r#"{{"id_token":"{token}"}}"#).as_bytes()) > VALUES_MAX);
        assert!(values_with_tokens(br#"{"id_token":"e30.e30.c2ln"}"#) < 10);
    }

    #[test]
    fn wildcards_in_no_proxy_and_socks_proxies_give_a_direct_connection() {
        use ureq::ProxyProtocol::{Http, Socks5};
        for (protocol, no_proxy, is_proxied) in [
            (Http, "127.1.*", true),
            (Http, "127.0.*", false),
            (Http, "*", false),
            (Socks5, "127.1.*", false),
        ] {
            let proxy = ureq::Proxy::builder(protocol)
                .host("127.0.0.2")
                .no_proxy(no_proxy)
                .build()
                .unwrap();
            assert_eq!(proxy_for(&proxy, "https://127.0.0.1/").is_some(), is_proxied, "{no_proxy}");
        }
    }
}
