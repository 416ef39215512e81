//! What the filter has done with one request of a browser's recording, for
//! `latchkey check --requests`. The *verdict* then judges the user's rules by these steps.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Labels, Miss};
use crate::gateway::{ClientResult, ResponseMeaning};
use crate::response_kind::ResponseKind;

/// A recorded request. An asset, such as a picture or a script, is a step only if a rule takes it.
#[derive(Default, Serialize)]
pub(crate) struct Step {
    /// Its position in the file, from 1.
    pub(crate) entry: usize,
    pub(crate) host: String,
    /// Its name for people, such as `POST /orders/{id}/pay`.
    pub(crate) request: String,
    pub(crate) status: Option<u16>,
    pub(crate) rule: Option<String>,
    /// Why it has passed unguarded.
    pub(crate) missed: Vec<Miss>,
    /// Its key, order and session, in a form that is safe to print.
    #[serde(flatten)]
    pub(crate) labels: Labels,
    /// What its recorded response means.
    pub(crate) meaning: Option<ResponseMeaning>,
    pub(crate) result: ClientResult,
    /// What a second click would get while the request runs.
    pub(crate) double_click: Option<ClientResult>,
    /// What a retry would get if the response were lost.
    pub(crate) lost_response: Option<ClientResult>,
    /// Whether it goes to another site than the guarded requests, such as to a provider or a
    /// tracker.
    pub(crate) is_other_site: bool,
    #[serde(skip)]
    pub(crate) facts: Facts,
}

/// What only the verdict reads.
#[derive(Default)]
pub(crate) struct Facts {
    /// Its stream in the gateway in memory. `None` for a request that failed or was cancelled.
    pub(super) stream: Option<u32>,
    /// The digest under which its key, order or session is stored.
    pub(crate) identity: Option<String>,
    /// Why the gateway refuses the request before any claim.
    pub(crate) refusal: Option<String>,
    pub(crate) response: ResponseKind,
    /// An internal name that all requests for one purpose share.
    pub(crate) action: String,
    /// By rule. Pages carry a session too, so they show whether it stays the same.
    pub(crate) sessions: BTreeMap<String, SentSession>,
    pub(crate) is_page: bool,
    /// Whether it seems to do more than fetch a page.
    pub(crate) is_action: bool,
    pub(crate) lacks_request_body: bool,
    /// Whether the rule would read the response's body, which the recording lacks.
    pub(crate) lacks_response_body: bool,
    /// The lists of `outcomes` whose conditions fit the response, if there are several.
    pub(crate) disagreeing_lists: Vec<&'static str>,
    /// Whether its client got a made-up name, because only Envoy's authentication knows the real
    /// one.
    pub(crate) has_stand_in: bool,
    /// Whether the browser has lost the status, so that we have guessed it.
    pub(crate) is_status_assumed: bool,
    /// Whether Envoy may give it a route that names another rule.
    pub(crate) is_route_uncertain: bool,
}

/// The session that a request carries. `label` stands for its secret value, such as `#1`.
pub(crate) struct SentSession {
    pub(crate) label: String,
    /// Whether the response replaces the session.
    pub(crate) is_renewed: bool,
}

impl Step {
    /// Whether the filter has claimed a key, an order or a session for it.
    pub(crate) const fn is_guarded(&self) -> bool {
        self.facts.identity.is_some()
    }

    /// Whether a rule has taken the request, or has almost matched it.
    pub(crate) fn is_near(&self) -> bool {
        self.rule.is_some() || self.missed.iter().any(|miss| miss.rule.is_some())
    }

    /// Whether the gateway treats the response as a payment. That includes a redirect, because many
    /// shops answer a payment with one, and the gateway stops a repeat as it would after a success.
    pub(crate) fn counts_as_paid(&self) -> bool {
        matches!(
            self.meaning,
            Some(
                ResponseMeaning::Succeeded | ResponseMeaning::Pending | ResponseMeaning::Redirected
            )
        )
    }

    pub(crate) fn is_meaning_unknown(&self) -> bool {
        matches!(self.meaning, Some(ResponseMeaning::Unknown | ResponseMeaning::Redirected))
    }

    pub(crate) fn may_have_paid(&self) -> bool {
        self.counts_as_paid() || self.is_meaning_unknown()
    }
}
