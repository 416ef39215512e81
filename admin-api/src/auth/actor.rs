//! The admin API's authenticated caller, and their permissions in each namespace.
//!
//! The store's administrators could write a token or a session of their own. So a real one is
//! *signed* with the secret that the gateways share, and only a signed one may open or record
//! stored responses.

use latchkey_api::access::Role;
use latchkey_api::problem::Code;
use latchkey_core::time::StoreTime;

use super::Proof;
use super::scope::Scope;
use super::tokens::Token;
use crate::http::problem::{ApiError, ApiResult};
use crate::http::visitor::Visitor;
use crate::secrets::Signature;
use crate::settings::Rights;

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Actor {
    pub(crate) name: String,
    /// Those of the token, or of each group. A role in one namespace gives nothing in another.
    rights: Vec<Rights>,
    /// Whether the token or session was made with the gateways' secret.
    pub(crate) is_signed: bool,
    /// How they signed in. Commands that open the store have none.
    pub(crate) proof: Option<Proof>,
    /// The signature of their token, if they have one.
    token_signature: Option<Signature>,
    /// When their token expires, in µs since the Unix epoch.
    pub(crate) expires_at: Option<StoreTime>,
    /// The IP address.
    pub(crate) address: String,
    /// The request's id.
    pub(crate) request: String,
}

impl Actor {
    pub(crate) const fn new(name: String, rights: Vec<Rights>, is_signed: bool) -> Self {
        Self {
            name,
            rights,
            is_signed,
            proof: None,
            token_signature: None,
            expires_at: None,
            address: String::new(),
            request: String::new(),
        }
    }

    pub(super) fn with_proof(self, proof: Proof) -> Self {
        Self { proof: Some(proof), ..self }
    }

    /// An operator with all rights in all namespaces, such as a command that opens the store, or
    /// the server itself.
    #[must_use]
    pub fn without_token(name: &str, address: &str) -> Self {
        let may_see_bodies = true;
        let is_signed = true;
        let rights = vec![Rights::everywhere(Role::Operator, may_see_bodies)];
        Self { address: address.to_owned(), ..Self::new(name.to_owned(), rights, is_signed) }
    }

    /// This actor with the IP address and the request's id of `visitor`, for the audit log.
    pub(crate) fn at(self, visitor: &Visitor) -> Self {
        Self { address: visitor.address(), request: visitor.request.clone(), ..self }
    }

    /// The highest role in any namespace.
    pub(crate) fn role(&self) -> Role {
        let is_operator = self.rights.iter().any(|rights| rights.role == Role::Operator);
        if is_operator { Role::Operator } else { Role::Viewer }
    }

    /// Whether they may open responses in any namespace.
    pub(crate) fn may_see_bodies(&self) -> bool {
        self.rights.iter().any(|rights| rights.may_see_bodies)
    }

    /// The namespaces whose keys they may read.
    pub(crate) fn sees(&self) -> Scope {
        self.scope(|_| true)
    }

    /// The namespaces whose keys they may change.
    pub(crate) fn changes(&self) -> Scope {
        self.scope(|rights| rights.role == Role::Operator)
    }

    /// The namespaces whose stored responses they may open.
    pub(crate) fn opens(&self) -> Scope {
        self.scope(|rights| rights.may_see_bodies)
    }

    /// Fails unless they are an operator in all namespaces. Managing tokens, sessions or the store
    /// needs that, because those belong to no single namespace.
    pub(crate) fn check_everywhere(&self) -> ApiResult<()> {
        if self.changes() == Scope::ALL {
            return Ok(());
        }
        let why =
            "This concerns all namespaces, and you have only some. Ask an operator who has all.";
        Err(ApiError::new(Code::Forbidden, why))
    }

    /// Fails unless their token or session is signed. The error says how to get a signed one.
    pub(crate) fn check_signed(&self) -> ApiResult<()> {
        if self.is_signed {
            return Ok(());
        }

        let name = &self.name;
        let why = match self.token_signature {
            Some(Signature::Missing) => format!(
                "The token {name:?} was created without the gateways' secret. Set LATCHKEY_SECRET \
                 or secret_file, and create a new one with `latchkey token create`."
            ),
            Some(Signature::UnknownSecret) => format!(
                "The token {name:?} is signed with a secret that this server does not have. After \
                 a rotation, give the server the old secret after the new one, and it signs the \
                 token again. Or create a new one with `latchkey token create`."
            ),
            Some(Signature::FirstSecret | Signature::OlderSecret) | None => {
                let why = "Your session or settlement is not signed with a secret that this server \
                           has. Sign in again, or settle the file again.";
                return Err(ApiError::new(Code::Forbidden, why));
            }
        };
        Err(ApiError::unusable_token(Code::Forbidden, why))
    }

    fn scope(&self, counts: impl Fn(&&Rights) -> bool) -> Scope {
        Scope::of(self.rights.iter().filter(counts).map(|rights| &rights.namespaces))
    }
}

impl From<Token> for Actor {
    fn from(token: Token) -> Self {
        let rights = vec![token.rights()];
        Self {
            proof: Some(Proof::Token(token.info.id)),
            token_signature: Some(token.signature),
            expires_at: token.info.expires_at_us,
            ..Self::new(token.info.name, rights, token.signature.is_valid())
        }
    }
}
