//! The unencrypted metadata that is stored with an encrypted response, in both enforce mode and
//! observe mode.
//!
//! The gateway encrypts (*seals*) a response before the server stores it. The server still has to
//! decide what retries get, and reads these facts for that.

use latchkey_core::fingerprint::Secret;
use latchkey_core::record::session::CookieDigest;
use latchkey_core::record::{FinalKind, Redirect, Sealed, Terms};
use latchkey_core::request::recipient::Recipient;
use latchkey_core::time::StoreTime;
use latchkey_core::transition::stored_error::is_error_or_redirect;

/// What the server has to know about a final response, which it cannot decrypt.
#[derive(Debug, Default)]
pub(crate) struct ResponseFacts {
    pub(crate) kind: FinalKind,
    /// The target of a redirect, if the client may follow it by resending the same request.
    pub(crate) redirect: Option<Box<Redirect>>,
    /// Whether something, such as a redirect or a retry by Envoy, suggests an effect that the
    /// response may hide.
    pub(crate) has_sign_of_work: bool,
    /// Whether Envoy has sent the request to the service more than once.
    pub(crate) is_resent: bool,
    /// Set if only the host in `Location` kept a condition of the rule's `outcomes` from fitting.
    /// See [`Sealed::missing_condition`].
    pub(crate) missing_condition: Option<Box<str>>,
    /// In a session: the cookies that the response sets or deletes.
    pub(crate) set_cookies: Vec<CookieDigest>,
    /// See [`Sealed::answered_by`].
    pub(crate) answered_by: Option<StoreTime>,
}

impl ResponseFacts {
    /// Whether this may be the response to a successful payment. See [`Sealed::may_be_receipt`].
    pub(crate) fn may_be_receipt(&self) -> bool {
        Sealed { kind: self.kind, redirect: self.redirect.clone(), ..Sealed::default() }
            .may_be_receipt()
    }

    /// Adds what the server must read, such as the kind of result and a redirect's target, to the
    /// encrypted response.
    pub(crate) fn attach(
        &self,
        sealed: Sealed,
        terms: &Terms,
        recipient: Option<&Recipient>,
        secret: &Secret,
    ) -> Sealed {
        // Anyone can forge an unauthenticated webhook with a real event's id. So if the service has
        // refused it, only a delivery with the same body gets that refusal as a replay, and the
        // real event can still run.
        let only_for = match recipient {
            Some(recipient) if terms.refuses_event(sealed.status, self.kind) => {
                recipient.signed_body(secret).map(Box::new)
            }
            Some(_) | None => None,
        };

        Sealed {
            kind: self.kind,
            only_for,
            answered_by: self.answered_by,
            redirect: self.redirect.clone(),
            missing_condition: self.missing_condition.clone(),
            shows_no_work: is_error_or_redirect(sealed.status) && !self.has_sign_of_work,
            ..sealed
        }
    }
}
