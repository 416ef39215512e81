//! Which gateways may call: the token file.
//!
//! Each line has a token, or the name in a gateway's certificate, and may limit it:
//! `TOKEN namespace=payments,orders expires=2027-06-30`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use latchkey_core::time::DAY_S;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use tokio::sync::Semaphore;
use tracing::warn;

/// The minimum length of a gateway's bearer token, in bytes. `openssl rand -hex 32` makes longer
/// ones.
pub const TOKEN_BYTES_MIN: usize = 16;

/// The most tokens and certificate names. Each request is compared with all of them.
pub const TOKENS_MAX: usize = 256;

/// The tokens and certificate names with which gateways may call this server. If empty, every
/// caller may.
#[derive(Clone, Default)]
pub struct Tokens(Arc<[Access]>);

/// A token or a certificate, and what it allows.
#[derive(Debug)]
pub(super) struct Access {
    proof: Proof,
    /// The namespaces that the caller may use. Empty means all.
    namespaces: Vec<String>,
    /// The end of the last day on which the token or certificate is accepted.
    expires: Option<SystemTime>,
    /// The line number in the token file, from 1.
    line: usize,
    /// Whether a rejection of this token or certificate has already been logged.
    logged: AtomicBool,
    /// This caller's memory quota for request bodies, in bytes.
    bodies: Arc<Semaphore>,
}

/// What a caller must present to be accepted.
#[derive(Clone)]
enum Proof {
    /// The digest of a token.
    Token([u8; 32]),
    /// A DNS name or a URI in the caller's certificate.
    Certificate(String),
}

/// What is wrong with a token file. Never contains a part of it, which may be a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token file is empty.
    #[error("it contains no token")]
    None,
    /// The token file has too many tokens and certificate names.
    #[error("it contains more than {TOKENS_MAX} tokens")]
    TooMany,
    /// A token is so short that it could be guessed.
    #[error("a token in line {0} is shorter than {TOKEN_BYTES_MIN} characters")]
    TooShort(usize),
    /// A token cannot be sent in a header.
    #[error("a token in line {0} has characters other than visible ASCII")]
    Unsendable(usize),
    /// A line of the token file has an unknown setting.
    #[error("line {0} has an unknown word. Use `namespace=`, `expires=` or `certificate=`")]
    Unknown(usize),
    /// This line of the token file has an invalid expiry date.
    #[error("line {0} has an invalid date. Write for example `expires=2027-06-30`")]
    Date(usize),
    /// This line of the token file has settings, but neither a token nor a certificate.
    #[error("line {0} has neither a token nor a `certificate=`")]
    Nothing(usize),
}

// === impl Tokens ===

impl Tokens {
    /// The sum of the first two bytes of each entry's digest, so that the order of the lines does
    /// not count.
    pub(super) fn checksum(&self) -> Option<u16> {
        self.0.iter().map(|access| access.proof.checksum()).reduce(u16::wrapping_add)
    }

    /// Every caller is accepted.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// Reads a token file.
    ///
    /// # Errors
    /// See [`TokenError`].
    pub fn parse(text: &str) -> Result<Self, TokenError> {
        let mut all = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            all.extend(parse_line(line, text)?);
        }

        match all.len() {
            0 => Err(TokenError::None),
            1..=TOKENS_MAX => Ok(Self(all.into())),
            _ => Err(TokenError::TooMany),
        }
    }

    /// Whether every caller is accepted.
    #[must_use]
    pub fn is_none(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether gateways are known by their certificates.
    #[must_use]
    pub fn need_certificates(&self) -> bool {
        self.0.iter().any(|access| matches!(access.proof, Proof::Certificate(_)))
    }

    /// The numbers of the token file's lines that have an expiry date, and when they expire.
    pub(super) fn expiries(&self) -> Vec<(usize, SystemTime)> {
        self.0.iter().filter_map(|access| Some((access.line, access.expires?))).collect()
    }

    /// Authenticates a caller at `now` by its `Authorization` header or its certificate's `names`,
    /// and returns its access rights. A token takes precedence over a certificate.
    ///
    /// `Ok(None)` also accepts the caller: the server has no tokens.
    ///
    /// The token is compared with all tokens in constant time, so a wrong token takes as long as a
    /// right one.
    pub(super) fn admit(
        &self,
        authorization: Option<&[u8]>,
        names: &[String],
        now: SystemTime,
    ) -> Result<Option<&Access>, Denied> {
        if self.is_none() {
            return Ok(None);
        }

        let presented = authorization.and_then(bearer).map(digest);
        let mut by_token = None;
        let mut by_certificate = None;
        for access in self.0.iter() {
            match &access.proof {
                Proof::Token(expected) => {
                    if presented.is_some_and(|presented| expected.ct_eq(&presented).into()) {
                        by_token = Some(access);
                    }
                }
                Proof::Certificate(name) if names.contains(name) => by_certificate = Some(access),
                Proof::Certificate(_) => {}
            }
        }

        let access = by_token.or(by_certificate).ok_or(Denied)?;
        if access.expires.is_some_and(|end| end <= now) {
            access.log_once("it has expired");
            return Err(Denied);
        }
        Ok(Some(access))
    }
}

/// The caller is unknown, or its token has expired.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Denied;

impl std::fmt::Debug for Tokens {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Tokens({})", self.0.len())
    }
}

// === impl Access ===

impl Access {
    /// Whether the token or certificate allows keys in this namespace.
    pub(super) fn allows(&self, namespace: &str) -> bool {
        !self.is_limited() || self.namespaces.iter().any(|allowed| allowed == namespace)
    }

    /// Whether the caller may use only some namespaces.
    pub(super) const fn is_limited(&self) -> bool {
        !self.namespaces.is_empty()
    }

    /// The caller's own memory quota for bodies, if the caller is limited to namespaces.
    pub(super) fn body_quota(&self) -> Option<&Arc<Semaphore>> {
        self.is_limited().then_some(&self.bodies)
    }

    /// Logs why this token or certificate was rejected, but only the first time.
    pub(super) fn log_once(&self, why: &str) {
        if !self.logged.swap(true, Ordering::Relaxed) {
            warn!(line = self.line, why, "refused a gateway of the token file");
        }
    }
}

// === impl Proof ===

impl Proof {
    fn checksum(&self) -> u16 {
        let [high, low, ..] = match self {
            Self::Token(token) => *token,
            Self::Certificate(name) => digest(name.as_bytes()),
        };
        u16::from_be_bytes([high, low])
    }
}

impl std::fmt::Debug for Proof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Token(_) => f.write_str("Token"),
            Self::Certificate(name) => write!(f, "Certificate({name:?})"),
        }
    }
}

/// Parses the line with the number `line`. Its settings apply to each token and certificate in it.
fn parse_line(line: usize, text: &str) -> Result<Vec<Access>, TokenError> {
    let mut proofs = Vec::new();
    let mut namespaces = Vec::new();
    let mut expires = None;
    for word in text.split_ascii_whitespace() {
        match split_setting(word) {
            None => proofs.push(parse_token(line, word)?),
            Some(("certificate", name)) => proofs.push(Proof::Certificate(name.to_owned())),
            Some(("namespace", names)) => {
                namespaces.extend(names.split(',').map(str::to_owned));
            }
            Some(("expires", date)) => expires = Some(end_of_day(line, date)?),
            Some(_) => return Err(TokenError::Unknown(line)),
        }
    }
    if proofs.is_empty() && !text.trim().is_empty() {
        return Err(TokenError::Nothing(line));
    }

    let access = |proof| Access {
        proof,
        namespaces: namespaces.clone(),
        expires,
        line,
        logged: AtomicBool::new(false),
        bodies: Arc::new(Semaphore::new(super::BODIES_SHARE_BYTES)),
    };
    Ok(proofs.into_iter().map(access).collect())
}

fn end_of_day(line: usize, date: &str) -> Result<SystemTime, TokenError> {
    let start = humantime::parse_rfc3339(&format!("{date}T00:00:00Z"))
        .map_err(|_| TokenError::Date(line))?;
    Ok(start + Duration::from_secs(DAY_S))
}

/// Splits a `name=value` setting. A Base64 token is not mistaken for a setting, because it has `=`
/// only at its end.
fn split_setting(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    let is_name = name.bytes().all(|byte| byte.is_ascii_lowercase());
    (is_name && !value.trim_matches('=').is_empty()).then_some((name, value))
}

fn parse_token(line: usize, word: &str) -> Result<Proof, TokenError> {
    if !word.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(TokenError::Unsendable(line));
    }
    if word.len() < TOKEN_BYTES_MIN {
        return Err(TokenError::TooShort(line));
    }
    Ok(Proof::Token(digest(word.as_bytes())))
}

fn digest(token: &[u8]) -> [u8; 32] {
    Sha256::digest(token).into()
}

/// What follows `Bearer`, whose case does not matter (RFC 9110 §11.1).
#[must_use]
pub fn bearer(authorization: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = authorization.split_at_checked(b"bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| rest.trim_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "0123456789abcdef-old";
    const NEW: &str = "0123456789abcdef-new";
    const GATEWAY: &str = "payments-gateway.internal";

    fn admits(tokens: &Tokens, authorization: &str) -> bool {
        tokens.admit(Some(authorization.as_bytes()), &[], SystemTime::now()).is_ok()
    }

    #[test]
    fn every_caller_is_accepted_if_no_access_tokens_are_configured() {
        assert!(Tokens::none().admit(None, &[], SystemTime::now()).is_ok());
        assert!(admits(&Tokens::none(), "Basic x"));
    }

    #[test]
    fn only_the_listed_tokens_are_accepted() {
        for separator in ["\n", " "] {
            let tokens = Tokens::parse(&format!("{OLD}{separator}{NEW}\n")).unwrap();
            assert!(admits(&tokens, &format!("Bearer {OLD}")));
            assert!(admits(&tokens, &format!("bearer  {NEW} ")));
            for wrong in ["", "Bearer", "Bearer ", "Basic 0123456789abcdef-old", OLD] {
                assert!(!admits(&tokens, wrong), "{wrong}");
            }
            assert!(!admits(&tokens, "Bearer 0123456789abcdef-ol"), "a prefix");
            assert!(tokens.admit(None, &[], SystemTime::now()).is_err());
        }
    }

    #[test]
    fn the_token_file_can_limit_a_token_or_certificate_to_namespaces() {
        let text = format!(
            "{OLD} namespace=payments,orders\n\n{NEW}\ncertificate={GATEWAY} namespace=payments\n"
        );
        let tokens = Tokens::parse(&text).unwrap();
        let allowed = |authorization: Option<&str>, name: &str| {
            let authorization = authorization.map(str::as_bytes);
            let access = tokens.admit(authorization, &[name.to_owned()], SystemTime::now());
            let access = access.unwrap().unwrap();
            ["payments", "orders", "others"].map(|it| access.allows(it))
        };
        let (old, new) = (format!("Bearer {OLD}"), format!("Bearer {NEW}"));
        assert_eq!(allowed(Some(&old), "other"), [true, true, false]);
        assert_eq!(allowed(Some(&new), GATEWAY), [true, true, true]);
        assert_eq!(allowed(None, GATEWAY), [true, false, false]);
        assert!(tokens.admit(None, &["other".to_owned()], SystemTime::now()).is_err());
    }

    #[test]
    fn a_token_expires_after_its_last_day() {
        let tokens = Tokens::parse(&format!("{OLD} expires=2027-06-30")).unwrap();
        let good_at = |time| {
            let now = humantime::parse_rfc3339(time).unwrap();
            tokens.admit(Some(format!("Bearer {OLD}").as_bytes()), &[], now).is_ok()
        };
        assert!(good_at("2027-06-30T23:59:59Z"));
        assert!(!good_at("2027-07-01T00:00:00Z"));
    }

    #[test]
    fn invalid_lines_in_the_token_file_are_errors() {
        let error = |text: &str| Tokens::parse(text).unwrap_err();
        assert_eq!(error(" \n"), TokenError::None);
        assert_eq!(error("secret"), TokenError::TooShort(1));
        assert_eq!(error("\n0123456789abcdé-0123"), TokenError::Unsendable(2));
        assert_eq!(error(&[OLD; TOKENS_MAX + 1].join(" ")), TokenError::TooMany);
        assert_eq!(error(&format!("{OLD} namespaces=payments")), TokenError::Unknown(1));
        assert_eq!(error(&format!("{OLD} expires=tomorrow")), TokenError::Date(1));
        assert_eq!(error(&format!("{OLD}\nnamespace=payments")), TokenError::Nothing(2));
    }

    #[test]
    fn a_token_with_base64_padding_is_not_parsed_as_a_setting() {
        assert!(Tokens::parse("c2VjcmV0c2VjcmV0c2VjcmV0cw==").is_ok());
        assert!(Tokens::parse("abcdefghijklmnopqrstuvwxyz==").is_ok());
    }

    #[test]
    fn debug_output_does_not_reveal_tokens() {
        assert_eq!(format!("{:?}", Tokens::parse(OLD).unwrap()), "Tokens(1)");
    }
}
