//! Builds the test payments of `latchkey ask-test` from the user's sample request, as a gateway
//! would send them. Each has a key, and a *fence*: a number that rises with each attempt, so that
//! the service can refuse stale ones.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use latchkey_admin_api::{WebhookUrl, host_of};
use latchkey_api::keys::HeaderLine;
use latchkey_core::config::{Config, DEFAULT_RULE, Rule, UpstreamKey};
use latchkey_core::fingerprint::Secret;
use latchkey_core::http::syntax::is_valid;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::{Fence, Subject};
use latchkey_core::request::headers::{NOT_ENCODED, is_end_to_end, ours, with_upstream_key};
use latchkey_core::time::StoreTime;
use serde_json::json;
use ureq::http::{Request, Uri};

use crate::commands::shared::failure::Failure;
use crate::commands::shared::response::{header_line, read_body_file, read_text_file};
use crate::text;

const NUMBER: &str = "{{number}}";
const UUID: &str = "{{uuid}}";

/// Numbers have 15 digits. JavaScript reads them exactly, and a real order is unlikely to have one of them.
const NUMBER_MIN: u64 = 100_000_000_000_000;

const REQUEST_ID: &str = "x-request-id";

/// The flags that describe a payment.
#[derive(Args, Debug)]
pub(super) struct SampleArguments {
    /// URL of your service for the sample request. Do not use the gateway's URL
    #[arg(long, value_name = "URL")]
    pay: String,

    /// The request's method
    #[arg(long, default_value = "POST", value_parser = ["POST", "PUT", "PATCH", "DELETE"])]
    method: String,

    /// A header of the request: 'name: value', or @FILE with one header in each line. Repeatable
    #[arg(long = "header", value_name = "LINE")]
    headers: Vec<String>,

    /// The request's body. Its content-type is application/json unless you pass that header
    #[arg(long, value_name = "TEXT", conflicts_with = "body_file")]
    body: Option<String>,

    /// A file with the request's body, UTF-8
    #[arg(long, value_name = "FILE")]
    body_file: Option<PathBuf>,

    /// Your rule's key.header
    #[arg(long, value_name = "NAME", default_value = ours::KEY)]
    key_header: String,

    /// Your rule's key.upstream. Except with derived, the key goes into Idempotency-Operation
    #[arg(long, value_name = "WHICH", default_value = "derived")]
    #[arg(value_parser = ["derived", "operation", "client"])]
    key_upstream: String,

    /// The label in questions. Pass it if your endpoint reads it
    #[arg(long, value_name = "TEXT")]
    label: Option<String>,

    /// The rule in questions
    #[arg(long, value_name = "NAME", default_value = DEFAULT_RULE)]
    rule: String,

    /// The namespace in questions
    #[arg(long, value_name = "NAME", default_value = "default")]
    namespace: String,

    /// The client in questions
    #[arg(long, value_name = "NAME", default_value = "ask-test")]
    client: String,
}

/// A request whose texts can have placeholders.
pub(super) struct Sample {
    method: String,
    url: String,
    headers: Vec<HeaderLine>,
    body: String,
    subject: Subject,
    /// It decides which headers have the key.
    rule: Rule,
}

/// What all attempts of a key share.
pub(super) struct Operation {
    /// The upstream key, which a gateway sends to the service in place of the client's key.
    pub(super) key: String,
    pub(super) first_attempt_at: StoreTime,
    client_key: String,
    number: String,
    uuid: String,
}

/// One attempt of a key. A question can be about an attempt that was never sent.
#[derive(Clone)]
pub(super) struct SampleAttempt {
    pub(super) operation: Rc<Operation>,
    pub(super) number: u32,
    pub(super) fence: Fence,
    request_id: String,
}

impl Sample {
    pub(super) fn new(arguments: &SampleArguments) -> Result<Self, Failure> {
        // That is how curl names a file, and the service would get the file's name.
        if arguments.body.as_ref().is_some_and(|body| body.starts_with('@')) {
            return Err(Failure::Usage(
                "--body begins with @. For a file, use --body-file.".to_owned(),
            ));
        }

        let file = arguments.body_file.as_deref().map(read_body_file).transpose()?;
        let mut sample = Self {
            method: arguments.method.clone(),
            url: arguments.pay.clone(),
            headers: read_headers(&arguments.headers)?,
            body: file.or_else(|| arguments.body.clone()).unwrap_or_default(),
            subject: Subject {
                namespace: arguments.namespace.clone(),
                rule: arguments.rule.clone(),
                client: arguments.client.clone(),
                label: arguments.label.clone().unwrap_or_default(),
                ..Subject::default()
            },
            rule: rule(arguments)?,
        };
        sample.check().map_err(Failure::Usage)?;

        let has_content_type = sample.headers.iter().any(|header| header.name == "content-type");
        if !sample.body.is_empty() && !has_content_type {
            sample.headers.push(HeaderLine {
                name: "content-type".to_owned(),
                value: "application/json".to_owned(),
            });
        }
        Ok(sample)
    }

    fn check(&self) -> Result<(), String> {
        let attempt = SampleAttempt::first();
        let label = self.subject.label.as_str();
        for text in self.texts().chain([label]) {
            if let Some(name) = placeholder_in(&attempt.operation.fill(text)) {
                return Err(format!("Unknown placeholder {{{{{name}}}}}. Use {NUMBER} or {UUID}."));
            }
        }

        let url = attempt.operation.fill(&self.url);
        WebhookUrl::parse(&url).map_err(|why| {
            format!("--pay: {why}. Write for example https://payments.example/payments.")
        })?;
        // Each new key has other random values, so a placeholder in the host gives two hosts.
        if host_of(&url) != host_of(&SampleAttempt::first().operation.fill(&self.url)) {
            return Err("--pay: the host has a placeholder. Name one host.".to_owned());
        }

        for HeaderLine { name, value } in &self.headers {
            // A line without a name can begin with a secret, so only a valid name is shown.
            if !is_valid(name, value.as_bytes()) {
                return Err("--header: a name or a value has an invalid character.".to_owned());
            }
            if !is_end_to_end(name) || self.rule.key.headers.contains(name) || name == REQUEST_ID {
                return Err(format!("--header: the gateway sets or removes {name}. Leave it out."));
            }
        }

        self.request(&attempt).map(drop)
    }

    fn texts(&self) -> impl Iterator<Item = &str> {
        let headers = self.headers.iter().map(|header| header.value.as_str());
        headers.chain([self.url.as_str(), self.body.as_str()])
    }

    fn has(&self, placeholder: &str) -> bool {
        self.texts().any(|text| text.contains(placeholder))
    }

    pub(super) fn has_placeholder(&self) -> bool {
        self.has(NUMBER) || self.has(UUID)
    }

    /// The values by which you find this operation in your service.
    pub(super) fn values(&self, operation: &Operation) -> Vec<String> {
        let used = [NUMBER, UUID].into_iter().filter(|placeholder| self.has(placeholder));
        used.map(|placeholder| operation.fill(placeholder)).collect()
    }

    /// Where payments go, without a password or a query.
    pub(super) fn target(&self) -> String {
        let operation = SampleAttempt::first().operation;
        let url = operation.fill(&self.url);
        let path = path_of(&url).replace(&operation.number, NUMBER).replace(&operation.uuid, UUID);
        text::shown(&format!("{} {}{path}", self.method, host_of(&url)))
    }

    /// What a question says about the request.
    pub(super) fn subject(&self, attempt: &SampleAttempt) -> Subject {
        let path = path_of(&attempt.operation.fill(&self.url));
        Subject {
            request: format!("{} {path}", self.method),
            request_id: attempt.request_id.clone(),
            label: attempt.operation.fill(&self.subject.label),
            ..self.subject.clone()
        }
    }

    /// The request that a gateway would send.
    pub(super) fn request(&self, attempt: &SampleAttempt) -> Result<Request<String>, String> {
        let operation = &attempt.operation;
        let mut request =
            Request::builder().method(self.method.as_str()).uri(operation.fill(&self.url));
        for HeaderLine { name, value } in &self.headers {
            request = request.header(name, operation.fill(value));
        }
        for (name, value) in self.key_headers(operation) {
            request = request.header(name, value);
        }
        request
            .header(ours::ATTEMPT, attempt.number)
            .header(ours::FENCE, attempt.fence.0)
            .header(REQUEST_ID, &attempt.request_id)
            .header(NOT_ENCODED.0, NOT_ENCODED.1)
            .body(operation.fill(&self.body))
            .map_err(|why| format!("The sample request is invalid: {why}."))
    }

    fn key_headers(&self, operation: &Operation) -> Vec<(String, String)> {
        match self.rule.key.upstream {
            UpstreamKey::Derived | UpstreamKey::Operation => {
                with_upstream_key(&self.rule, self.rule.key.upstream, &operation.key, &[])
            }
            UpstreamKey::Client => {
                let mut headers = Vec::new();
                if let Some(name) = self.rule.key.headers.first() {
                    headers.push((name.clone(), operation.client_key.clone()));
                }
                headers.push((ours::OPERATION.to_owned(), operation.key.clone()));
                headers
            }
        }
    }
}

fn rule(arguments: &SampleArguments) -> Result<Rule, Failure> {
    let key = json!({ "header": arguments.key_header, "upstream": arguments.key_upstream });
    let rule = json!({ "paths": ["/"], "client": { "fixed": "test" }, "key": key });
    let config = Config::from_json(json!({ "rules": [rule] }).to_string().as_bytes());
    config.ok().and_then(|mut config| config.rules.pop()).ok_or_else(|| {
        let name = text::shown(&arguments.key_header);
        Failure::Usage(format!(
            "--key-header: no rule can read its key from `{name}`. Pass your rule's key.header."
        ))
    })
}

fn read_headers(flags: &[String]) -> Result<Vec<HeaderLine>, Failure> {
    let parse =
        |line: &str| header_line(line).map_err(|why| Failure::Usage(format!("--header: {why}.")));
    let mut headers = Vec::new();
    for flag in flags {
        let Some(path) = flag.strip_prefix('@') else {
            headers.push(parse(flag)?);
            continue;
        };
        let lines = read_text_file("--header", Path::new(path))?;
        for line in lines.lines().filter(|line| !line.trim().is_empty()) {
            headers.push(parse(line)?);
        }
    }
    Ok(headers)
}

/// What the first `{{name}}` has between its braces.
fn placeholder_in(text: &str) -> Option<&str> {
    for after_braces in text.split("{{").skip(1) {
        if let Some((name, _)) = after_braces.split_once("}}")
            && is_placeholder_name(name)
        {
            return Some(name);
        }
    }
    None
}

fn is_placeholder_name(name: &str) -> bool {
    const NAME_BYTES_MAX: usize = 32;
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || " _-".contains(letter))
}

fn path_of(url: &str) -> String {
    url.parse::<Uri>().unwrap_or_default().path().to_owned()
}

impl Operation {
    fn fill(&self, text: &str) -> String {
        text.replace(NUMBER, &self.number).replace(UUID, &self.uuid)
    }
}

impl SampleAttempt {
    /// The first attempt of a new key. As at a gateway, its fence is the time.
    pub(super) fn first() -> Self {
        let now = now();
        // Below `10 * NUMBER_MIN`, so every number has as many digits as `NUMBER_MIN`.
        let number = NUMBER_MIN + u64::from_le_bytes(random()) % (9 * NUMBER_MIN);
        let operation = Operation {
            key: Secret::new(String::new(), &random::<32>()).upstream_key(&Identity(random())),
            first_attempt_at: now,
            client_key: random_uuid(),
            number: number.to_string(),
            uuid: random_uuid(),
        };
        let operation = Rc::new(operation);
        Self { operation, number: 1, fence: Fence(now.0), request_id: random_uuid() }
    }

    pub(super) fn next(&self) -> Self {
        Self {
            operation: Rc::clone(&self.operation),
            number: self.number + 1,
            fence: Fence(now().0.max(self.fence.0 + 1)),
            request_id: random_uuid(),
        }
    }
}

pub(super) fn now() -> StoreTime {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    StoreTime(u64::try_from(since_epoch.as_micros()).unwrap_or_default())
}

/// # Panics
/// If the system has no random numbers. Payments would share their keys without them.
pub(super) fn random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    if let Err(error) = getrandom::fill(&mut bytes) {
        panic!("the system has no random numbers: {error}");
    }
    bytes
}

/// Version 4 (RFC 9562 §5.4), which every check of a UUID accepts.
fn random_uuid() -> String {
    let mut bytes: [u8; 16] = random();
    // Set the bits for the version and for the variant.
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let mut text = latchkey_core::hex::encode(&bytes);
    // From the right, so that a dash does not shift the positions that are still to come.
    for dash in [20, 16, 12, 8] {
        text.insert(dash, '-');
    }
    text
}
