//! What Envoy knows of a stream, and what a filter may do with it at which moment.

use std::collections::{BTreeMap, BTreeSet};

use latchkey_plugin::filter::host::Turn;
use latchkey_plugin::responses::HttpResponse;

pub type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// The state of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fate {
    /// A callback is running, or the filter holds it.
    #[default]
    Open,
    /// The router has it.
    Forwarded,
    /// The filter has answered it.
    Answered,
}

/// The state of the router's response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reply {
    /// There is none yet.
    #[default]
    None,
    /// A callback of it is running, or the filter holds it.
    Open,
    /// The client has it, or is getting it.
    Delivered,
}

/// A stream's context.
#[derive(Debug, Default)]
pub struct Model {
    /// The root that it belongs to.
    pub root: u32,
    /// The key as the client sent it.
    pub key: Option<String>,
    /// The stream that began its execution. After a redirect, this is an earlier one.
    pub first_hop: Option<u32>,
    pub fate: Fate,
    pub reply: Reply,
    /// Whether the request, or else the response, waits for the filter.
    pub paused: bool,
    pub request: Pairs,
    /// What is buffered of the request's body, and the piece that is being shown.
    pub body: Vec<u8>,
    /// How much of `body` Envoy does not show again, after [`Turn::Hold`].
    pub held: usize,
    /// Whether a stalled upload was resumed. A local reply then resets it upstream.
    pub is_watched: bool,
    /// The body until now.
    pub whole_body: Vec<u8>,
    pub request_is_whole: bool,
    pub response: Pairs,
    pub response_body: Vec<u8>,
    pub response_is_whole: bool,
    /// What has gone to the client while the response was still coming.
    pub streamed: Vec<u8>,
    /// What the filter answered.
    pub answer: Option<HttpResponse>,
    /// `response.code_details`.
    pub details: Vec<u8>,
    /// `upstream.request_attempt_count`.
    pub attempts: u64,
    /// `xds.cluster_name`.
    pub cluster: Option<&'static str>,
    /// The rule that the route names.
    pub rule: Option<&'static str>,
    /// Filter state, and the names in it that survive redirects.
    pub state: BTreeMap<String, Vec<u8>>,
    pub declared: BTreeSet<String>,
    /// Whether the filter may not let it pass on its own.
    pub is_guarded: bool,
}

/// A response that told a client that its guarded payment went through.
pub struct Success {
    pub key: String,
    pub body: Vec<u8>,
    pub is_unstored: bool,
}

/// A whole response, as a client gets it.
pub struct ClientResponse {
    pub status: u16,
    pub headers: Pairs,
    pub body: Vec<u8>,
}

/// A fence that a client has made up.
const FORGED: &[u8] = b"9999";

/// The filter state by which the filter knows a redirected request.
pub const PASS: &str = "latchkey_pass";

// === impl Model ===

impl Model {
    /// A guarded request.
    pub fn post(path: &str, key: Option<&str>) -> Self {
        let mut request = vec![
            pair(":method", b"POST"),
            pair(":scheme", b"http"),
            pair(":authority", b"127.0.0.1"),
            pair(":path", path.as_bytes()),
        ];
        request.extend(key.map(|key| pair("idempotency-key", key.as_bytes())));
        request.push(pair("idempotency-fence", FORGED));
        let key = key.map(str::to_owned);
        Self { key, request, cluster: Some("upstream"), is_guarded: true, ..Self::default() }
    }

    /// `None` if the stream has broken off.
    pub fn client_response(&self) -> Option<ClientResponse> {
        let headers = self.response.clone();
        if let Some(answer) = &self.answer {
            return Some(ClientResponse {
                status: answer.status,
                headers,
                body: answer.body.clone(),
            });
        }
        let status = std::str::from_utf8(header(&headers, ":status")?).ok()?.parse().ok()?;
        let body = [self.streamed.as_slice(), &self.response_body].concat();
        self.is_over().then_some(ClientResponse { status, headers, body })
    }

    pub fn success(self) -> Option<Success> {
        let is_released = self.is_claimed() && self.reply == Reply::Delivered;
        let body = self.answer.map(|it| it.body).or(is_released.then_some(self.response_body))?;
        let is_unstored = header(&self.response, "idempotency-status").is_some();
        body.starts_with(b"paid").then_some(Success { key: self.key?, body, is_unstored })
    }

    pub fn waits_for_upstream(&self) -> bool {
        self.fate == Fate::Forwarded && self.reply == Reply::None
    }

    pub fn request_header(&self, name: &str) -> Option<&[u8]> {
        header(&self.request, name)
    }

    /// Whether the filter sent it on under a claim.
    pub fn is_claimed(&self) -> bool {
        self.state.contains_key(PASS)
    }

    /// Whether its client has all it will get.
    pub fn is_over(&self) -> bool {
        match self.fate {
            Fate::Open => false,
            Fate::Answered => true,
            Fate::Forwarded => {
                self.reply == Reply::Delivered && self.response_is_whole && !self.paused
            }
        }
    }

    /// A request callback has returned.
    pub fn request_turn(&mut self, turn: Turn) {
        self.held = 0;
        match (turn, self.fate) {
            (Turn::Continue, Fate::Open) => {
                assert!(
                    !self.paused || !self.is_guarded,
                    "one Continue sends upstream what was held"
                );
                self.paused = false;
                let passes = !self.is_guarded || self.is_claimed();
                assert!(passes, "a request with a key passes unguarded");
                self.forwarded();
                self.body.clear();
            }
            (Turn::Continue, Fate::Forwarded) => self.body.clear(),
            (Turn::Continue, Fate::Answered) => panic!("answered, and sent upstream too"),
            (Turn::Pause, Fate::Open) => self.paused = true,
            (Turn::Pause, Fate::Forwarded) => panic!("the request would stay paused"),
            (Turn::Pause, Fate::Answered) => {}
            (Turn::Hold, Fate::Open) => (self.paused, self.held) = (true, self.body.len()),
            (Turn::Hold, Fate::Forwarded) if self.is_watched => self.held = self.body.len(),
            (Turn::Hold, _) => panic!("the request would stay held"),
        }
    }

    /// A response callback has returned. A guarded response of up to `held_max` bytes must be
    /// stored before its client gets it.
    pub fn response_turn(&mut self, turn: Turn, held_max: usize) {
        if self.fate == Fate::Answered || !self.is_claimed() {
            assert_eq!(turn, Turn::Continue, "the response would stay paused");
            self.reply = Reply::Delivered;
            if self.fate == Fate::Forwarded {
                self.streamed.append(&mut self.response_body);
            }
            return;
        }
        match (turn, self.reply) {
            (Turn::Continue, Reply::Open) => {
                let length = header(&self.response, "content-length");
                let length = length.and_then(|it| std::str::from_utf8(it).ok()?.parse().ok());
                let is_stream = header(&self.response, "content-type")
                    .is_some_and(|it| it.starts_with(b"text/event-stream"));
                let streams = is_stream
                    || self.response_body.len() > held_max
                    || length.is_some_and(|length: usize| length > held_max);
                assert!(streams, "delivered before it was stored");
                self.reply = Reply::Delivered;
                self.paused = false;
                self.streamed.append(&mut self.response_body);
            }
            (Turn::Continue, Reply::Delivered) => self.streamed.append(&mut self.response_body),
            (Turn::Pause, Reply::Open) => self.paused = true,
            (Turn::Pause, Reply::Delivered) => {
                assert!(self.response_is_whole, "the rest of an answer is held back");
                self.paused = true;
            }
            (_, Reply::None) => panic!("there is no answer"),
            (Turn::Hold, _) => panic!("only a request's body can be held"),
        }
    }

    /// The filter answers. Returns whether the response passes through the filter.
    pub fn answered(&mut self, answer: &HttpResponse) -> bool {
        let comes_by = match (self.fate, self.reply) {
            (fate, Reply::None) if fate == Fate::Open || self.is_watched => {
                self.fate = Fate::Answered;
                true
            }
            (Fate::Forwarded, Reply::Open) => {
                assert!(self.paused, "answered while an answer is being looked at");
                (self.reply, self.response_is_whole) = (Reply::Delivered, true);
                false
            }
            other => panic!("answered in {other:?}: Envoy would answer and execute"),
        };
        self.paused = false;
        self.answer = Some(answer.clone());
        self.details = format!("latchkey_{}", answer.outcome).into_bytes();
        let pairs = answer.headers.iter();
        self.response =
            pairs.map(|(name, value)| (name.clone().into_bytes(), value.clone())).collect();
        self.mistype(answer.body.is_empty());
        comes_by
    }

    /// What Envoy 1.40 makes of the content type of local replies.
    fn mistype(&mut self, is_empty: bool) {
        if is_empty {
            self.response.retain(|(name, _)| name != b"content-type");
        } else if header(&self.response, "content-type").is_none() {
            self.response.push((b"content-type".to_vec(), b"text/plain".to_vec()));
        }
    }

    /// The answer as its client gets it is the one that the filter gave.
    pub fn check_answer(&self) {
        let Some(answer) = &self.answer else { return };
        let given = answer.headers.iter().find(|(name, _)| name == "content-type");
        let given = given.map(|(_, value)| value.as_slice());
        if self.fate == Fate::Answered {
            assert_eq!(header(&self.response, "content-type"), given, "the type that was given");
        }
    }

    pub fn resumed(&mut self) {
        assert_eq!(self.fate, Fate::Open, "Envoy would execute it twice");
        let is_upload = std::mem::take(&mut self.held) > 0;
        assert!(
            self.paused && (self.request_is_whole || is_upload),
            "only what is held can be resumed"
        );
        if is_upload {
            self.body.clear();
            self.is_watched = true;
        }
        self.forwarded();
        self.paused = false;
    }

    fn forwarded(&mut self) {
        assert_ne!(self.request_header("idempotency-fence"), Some(FORGED), "a client's own fence");
        self.fate = Fate::Forwarded;
    }

    pub fn released(&mut self) {
        assert_ne!(self.reply, Reply::None, "Envoy would crash");
        assert!(self.paused && self.response_is_whole, "only what is held whole can be resumed");
        (self.reply, self.paused) = (Reply::Delivered, false);
    }
}

pub fn pair(name: &str, value: &[u8]) -> (Vec<u8>, Vec<u8>) {
    (name.as_bytes().to_vec(), value.to_vec())
}

pub fn header<'a>(pairs: &'a Pairs, name: &str) -> Option<&'a [u8]> {
    pairs.iter().find(|(it, _)| it == name.as_bytes()).map(|(_, value)| value.as_slice())
}
