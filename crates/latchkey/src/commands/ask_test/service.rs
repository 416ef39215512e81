//! The HTTP client of `latchkey ask-test`. It sends the user's service payments, and *questions*
//! about whether a payment took effect. It remembers each payment for the report.

use std::cell::RefCell;
use std::fmt;
use std::io::{ErrorKind, Read as _};
use std::time::{Duration, Instant};

use latchkey_admin_api::{
    Question, Questioner, ServiceReply, Statement, WebhookSecrets, WebhookSettings, WebhookUrl,
    printable,
};
use latchkey_core::hex;
use latchkey_core::http::classify::{
    Meaning, OUTCOME_HEADER, Origin, Statuses, UpstreamResponse, Word, meaning,
};
use latchkey_core::operation::FailKind;
use latchkey_core::questions::{Reason, UnknownOutcome};
use latchkey_core::record::OnAmbiguous;
use latchkey_core::time::StoreTime;
use serde::Serialize;
use sha2::{Digest as _, Sha256};
use ureq::Agent;
use ureq::http::{HeaderValue, Request};

use super::sample::{Sample, SampleAttempt, now, random};
use crate::commands::shared::certificates::{trusting, why_untrusted};
use crate::text;

const PAYMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// At most this much of a payment's response is read. A gateway stores no more by default.
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

pub(super) struct Service {
    pub(super) sample: Sample,
    ask_url: WebhookUrl,
    signed: Questioner,
    wrongly_signed: Questioner,
    unsigned: Questioner,
    agent: Agent,
    payments: RefCell<Vec<Payment>>,
}

#[derive(Clone, Copy)]
pub(super) enum Signature {
    Right,
    Wrong,
    Missing,
}

/// The service's response to a question.
pub(super) struct Reply {
    /// `None` without a complete response.
    pub(super) status: Option<u16>,
    pub(super) statement: Statement,
    detail: String,
}

/// What a payment's response says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Effect {
    Paid,
    Refused,
    /// The response can hide a success, or does not show that the service has looked at the
    /// request.
    Unclear,
    NotSent,
}

/// One request to the address for payments.
#[derive(Clone, Serialize)]
pub(super) struct Payment {
    pub(super) key: String,
    pub(super) attempt: u32,
    fence: u64,
    /// The values that have replaced the placeholders in the user's sample request.
    pub(super) values: Vec<String>,
    pub(super) effect: Effect,
    pub(super) status: Option<u16>,
    /// The start of the response's body, or why there is no response.
    pub(super) response: String,
    #[serde(skip)]
    pub(super) took: Duration,
    #[serde(skip)]
    body_digest: [u8; 32],
}

struct Response {
    effect: Effect,
    status: Option<u16>,
    /// The body, or why there is no response.
    text: Vec<u8>,
}

impl Service {
    pub(super) fn new(sample: Sample, ask_url: WebhookUrl, webhooks: &WebhookSettings) -> Self {
        let authorities = &webhooks.ask_authorities;
        // Hexadecimal digits are valid Base64 too.
        let other_secret = format!("whsec_{}", hex::encode(&random::<24>()));
        let other_secret = WebhookSecrets::parse(&other_secret).unwrap_or_default();

        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .user_agent(concat!("latchkey/", env!("CARGO_PKG_VERSION"), " (ask-test)"))
            .tls_config(trusting(&authorities.and_the_systems()))
            .timeout_global(Some(PAYMENT_TIMEOUT))
            // A payment that meets the close of an idle connection would have an unknown outcome.
            .max_idle_connections(0)
            .build();
        Self {
            sample,
            ask_url,
            signed: Questioner::new(webhooks.secrets.clone(), authorities.clone()),
            wrongly_signed: Questioner::new(other_secret, authorities.clone()),
            unsigned: Questioner::new(WebhookSecrets::default(), authorities.clone()),
            agent: config.new_agent(),
            payments: RefCell::default(),
        }
    }

    pub(super) async fn ask(&self, attempt: &SampleAttempt, signature: Signature) -> Reply {
        let questioner = match signature {
            Signature::Right => &self.signed,
            Signature::Wrong => &self.wrongly_signed,
            Signature::Missing => &self.unsigned,
        };

        let now = now();
        // Ask as a server would after a request that has just timed out.
        let unknown = UnknownOutcome {
            reason: Reason::Timeout,
            last_status: None,
            since: now,
            ask_from: now,
        };
        let question = Question {
            key: &attempt.operation.key,
            fence: attempt.fence,
            attempt: attempt.number,
            subject: &self.sample.subject(attempt),
            unknown: &unknown,
            first_attempt_at: attempt.operation.first_attempt_at,
            // An attempt's fence, the number that orders attempts, is the time of its start.
            last_attempt_at: StoreTime(attempt.fence.0),
        };

        match questioner.ask(&self.ask_url, &question, now).await {
            Ok((status, ServiceReply { statement, detail })) => {
                Reply { status: Some(status), statement, detail }
            }
            Err(why) => {
                Reply { status: None, statement: Statement::NoAnswer, detail: printable(&why) }
            }
        }
    }

    /// Sends the attempt at once, also if you await the result later.
    pub(super) fn pay(&self, attempt: &SampleAttempt) -> impl Future<Output = Payment> {
        // The payment is in the list before it is sent, because Ctrl-C can come before its
        // response. The response replaces `effect` and the fields below it.
        let mut payment = Payment {
            key: attempt.operation.key.clone(),
            attempt: attempt.number,
            fence: attempt.fence.0,
            values: self.sample.values(&attempt.operation),
            effect: Effect::Unclear,
            status: None,
            response: "the command has not waited for it".to_owned(),
            took: Duration::ZERO,
            body_digest: [0; 32],
        };
        self.payments.borrow_mut().push(payment.clone());

        let agent = self.agent.clone();
        let request = self.sample.request(attempt);
        let sending = tokio::task::spawn_blocking(move || {
            let started = Instant::now();
            let response = match request {
                Ok(request) => send(&agent, request),
                Err(why) => Response { effect: Effect::NotSent, status: None, text: why.into() },
            };
            (response, started.elapsed())
        });

        async move {
            if let Ok((Response { effect, status, text }, took)) = sending.await {
                let response = excerpt(&text);
                let body_digest = Sha256::digest(&text).into();
                payment = Payment { effect, status, response, took, body_digest, ..payment };
            }
            self.update(&payment);
            payment
        }
    }

    /// Corrects the effect of `payment` in the report, if the service's answers show that its
    /// response was misleading.
    pub(super) fn note_effect(&self, payment: &Payment, effect: Effect) {
        self.update(&Payment { effect, ..payment.clone() });
    }

    fn update(&self, payment: &Payment) {
        let mut payments = self.payments.borrow_mut();
        let is_same =
            |listed: &&mut Payment| listed.key == payment.key && listed.fence == payment.fence;
        if let Some(listed) = payments.iter_mut().find(is_same) {
            listed.clone_from(payment);
        }
    }

    pub(super) fn asks_with_tls(&self) -> bool {
        self.ask_url.expose().starts_with("https:")
    }

    pub(super) fn payments(&self) -> Vec<Payment> {
        self.payments.borrow().clone()
    }
}

fn send(agent: &Agent, request: Request<String>) -> Response {
    let (head, body) = match agent.run(request) {
        Ok(response) => response.into_parts(),
        Err(error) => return without_response(&error),
    };

    let status = head.status.as_u16();
    let outcome = head.headers.get(OUTCOME_HEADER).map(HeaderValue::as_bytes);
    let mut text = Vec::new();
    // The status counts also if the body breaks off.
    let _broken = body.into_reader().take(RESPONSE_BYTES_MAX).read_to_end(&mut text);
    Response { effect: effect(status, outcome), status: Some(status), text }
}

/// The start of a body, on one line. It usually has the payment's id or an error's text.
fn excerpt(body: &[u8]) -> String {
    let start = printable(&String::from_utf8_lossy(body));
    start.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn effect(status: u16, outcome: Option<&[u8]>) -> Effect {
    let response = UpstreamResponse { status: Some(status), outcome, ..Default::default() };
    // A 429 shows only a rate limit, and not whether the service would have run this attempt.
    if status == 429 {
        return Effect::Unclear;
    }
    match meaning(Origin::Upstream(status), &response, OnAmbiguous::Ask, &Statuses::default()) {
        // A redirect may lead to a receipt. But 307 and 308 only ask for the same request at
        // another URL.
        Meaning::Final(kind) if kind.may_be_receipt() && !matches!(status, 307 | 308) => {
            Effect::Paid
        }
        Meaning::Final(_) | Meaning::Failed(FailKind::NotDone) => Effect::Refused,
        Meaning::Failed(_) if response.word() == Some(Word::Retryable) => Effect::Refused,
        Meaning::Failed(_) => Effect::Unclear,
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors can quote the URL")]
fn without_response(error: &ureq::Error) -> Response {
    if let Some(why) = why_untrusted(error) {
        let text = format!("the certificate is not trusted ({why}), see --ask-ca-file");
        return Response { effect: Effect::NotSent, status: None, text: text.into() };
    }

    let (effect, text) = match error {
        ureq::Error::HostNotFound => (Effect::NotSent, "the host is unknown".to_owned()),
        ureq::Error::Io(error) if error.kind() == ErrorKind::ConnectionRefused => {
            (Effect::NotSent, "the connection was refused".to_owned())
        }
        ureq::Error::Io(error) => (Effect::Unclear, error.to_string()),
        ureq::Error::Timeout(_) => {
            (Effect::Unclear, format!("timeout after {} s", PAYMENT_TIMEOUT.as_secs()))
        }
        _ => (Effect::Unclear, "the request or its response is not valid HTTP".to_owned()),
    };
    Response { effect, status: None, text: text.into() }
}

impl Payment {
    pub(super) fn has_body(&self, body: &[u8]) -> bool {
        Sha256::digest(body)[..] == self.body_digest
    }
}

/// Continues the words "The question got".
impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(status) = self.status.filter(|status| *status != 200) {
            return write!(f, "the status {status}");
        }
        f.write_str(match self.statement {
            Statement::Done(_) => "`done`",
            Statement::NotDone => "`not_done`",
            Statement::StillWorking => "`still_working`",
            Statement::NoAnswer if self.status.is_some() => "no valid answer",
            Statement::NoAnswer => "no complete response",
        })?;
        let detail = self.detail.trim_end_matches('.');
        if detail.is_empty() { Ok(()) } else { write!(f, " ({detail})") }
    }
}

/// Continues the words "The payment got".
impl fmt::Display for Payment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.status {
            Some(status) if self.response.is_empty() => write!(f, "{status}"),
            Some(status) => write!(f, "{status} ({})", text::cut(&self.response, 120)),
            None => write!(f, "no response ({})", self.response),
        }
    }
}
