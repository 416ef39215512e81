//! The command line's requests to the admin API, and their timeouts.
//!
//! It follows no redirects and uses no proxy from the environment, so only the named server gets
//! the token.

use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use latchkey_api::PREFIX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::Response;
use ureq::{Agent, Body};

use super::arguments::ServerArguments;
use super::certificates::{tls, why_untrusted};
use super::failure::{EXIT_USAGE, Failure, of_status};
use super::{address, find_up};
use crate::output::print_json;
use crate::text;

/// How long to wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a response may take to begin: longer than a bulk of 200 keys.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the response's body may take after that: an export is long.
const BODY_TIMEOUT: Duration = Duration::from_secs(300);

/// The longest response that is read as a whole, in bytes.
const BYTES_MAX: u64 = 64 << 20;

/// The server, and the token for it.
pub(crate) struct Client {
    agent: Agent,
    base: String,
    bearer: String,
    /// One more header for each GET request.
    header: Option<(&'static str, String)>,
    json: bool,
}

/// A response: its text, and the parsed body.
pub(crate) struct ApiResponse<T> {
    pub(crate) text: String,
    pub(crate) body: T,
}

impl Client {
    pub(crate) fn new(arguments: &ServerArguments) -> Result<Self, Failure> {
        let base = address::base(&arguments.server.clone().unwrap_or_else(find_up::server))?;
        let token = address::token(arguments.token_file.as_deref())?;

        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .tls_config(tls(arguments.ca_file.as_deref())?)
            .user_agent(concat!("latchkey-cli/", env!("CARGO_PKG_VERSION")))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_recv_response(Some(RESPONSE_TIMEOUT))
            .timeout_recv_body(Some(BODY_TIMEOUT))
            .build();

        let bearer = format!("Bearer {token}");
        Ok(Self { agent: config.new_agent(), base, bearer, header: None, json: arguments.json })
    }

    /// Sends this header with each GET request.
    pub(crate) fn set_header(&mut self, name: &'static str, value: String) {
        self.header = Some((name, value));
    }

    /// The server's address, without a final slash.
    pub(crate) fn base(&self) -> &str {
        &self.base
    }

    /// Prints what is at `path`: with `--json` as it is, otherwise with `print`.
    pub(crate) fn show<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &impl Serialize,
        print: impl FnOnce(T),
    ) -> Result<(), Failure> {
        let ApiResponse { text, body } = self.get(path, query)?;
        if self.json {
            print_json(&text)
        } else {
            print(body)
        }
        Ok(())
    }

    /// Gets `path` with `query`.
    pub(crate) fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &impl Serialize,
    ) -> Result<ApiResponse<T>, Failure> {
        self.read(self.send_get(path, query)?)
    }

    /// Gets `path`, and calls `each` with its lines as they arrive.
    pub(crate) fn lines(
        &self,
        path: &str,
        query: &impl Serialize,
        mut each: impl FnMut(&str),
    ) -> Result<(), Failure> {
        for line in BufReader::new(self.download(path, query)?.into_reader()).lines() {
            each(&line.map_err(|why| self.unreachable(&why.to_string()))?);
        }
        Ok(())
    }

    /// Gets the text at `path` as it is.
    pub(crate) fn text(&self, path: &str) -> Result<String, Failure> {
        std::io::read_to_string(self.download(path, &())?.into_reader())
            .map_err(|why| self.unreachable(&why.to_string()))
    }

    fn download(&self, path: &str, query: &impl Serialize) -> Result<Body, Failure> {
        let response = self.send_get(path, query)?;
        if response.status() == 200 {
            return Ok(response.into_body());
        }

        // `read` turns the response into the server's error. If it finds none, this is not our API.
        self.read::<Value>(response)?;
        Err(self.not_admin_api(""))
    }

    /// Sends `body` to `path`.
    pub(crate) fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, Failure> {
        // The API's types have only texts and numbers, so serialising cannot fail.
        self.post_text(path, serde_json::to_string(body).unwrap_or_default())
    }

    /// For endpoints that take no body. A body that the server does not read, even `null`, can make
    /// it close the connection under the next request.
    pub(crate) fn post_without_body<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        self.post_text(path, String::new())
    }

    fn post_text<T: DeserializeOwned>(&self, path: &str, body: String) -> Result<T, Failure> {
        let request = self
            .agent
            .post(self.url(path))
            .header("authorization", &self.bearer)
            .header("content-type", "application/json");
        let sent = request.send(body);
        Ok(self.read(sent.map_err(|why| self.failed(&why))?)?.body)
    }

    fn url(&self, path: &str) -> String {
        format!("{}{PREFIX}{path}", self.base)
    }

    fn send_get(&self, path: &str, query: &impl Serialize) -> Result<Response<Body>, Failure> {
        let mut request = self.agent.get(self.url(path)).header("authorization", &self.bearer);
        if let Some((name, value)) = &self.header {
            request = request.header(*name, value);
        }
        let sent = request.query_pairs(pairs(query)).call();
        sent.map_err(|why| self.failed(&why))
    }

    /// Parses the body. A change of a key has a normal body with its outcome also with 404, 409 or
    /// 504. Other errors of the admin API come as `application/problem+json`.
    fn read<T: DeserializeOwned>(
        &self,
        response: Response<Body>,
    ) -> Result<ApiResponse<T>, Failure> {
        let status = response.status().as_u16();
        let mut body = response.into_body();
        let kind = body.mime_type().unwrap_or_default().to_owned();
        let read = body.with_config().limit(BYTES_MAX).read_to_string();
        let text = read.map_err(|why| self.unreachable(&why.to_string()))?;

        if kind == "application/problem+json"
            && let Some(problem) = Failure::problem(status, &text)
        {
            if self.json {
                print_json(&text);
            }
            return Err(problem);
        }

        let found = format!("status {status}, {kind}");
        match (status, serde_json::from_str(&text)) {
            (200 | 404 | 409 | 504, Ok(body)) => Ok(ApiResponse { text, body }),
            (200 | 404 | 409, Err(why)) => Err(self.not_admin_api(&format!("{found}: {why}"))),
            _ if of_status(status) == EXIT_USAGE => Err(self.not_admin_api(&found)),
            _ => Err(self.unreachable(&format!("it returned {found}"))),
        }
    }

    fn failed(&self, error: &ureq::Error) -> Failure {
        let Some(why) = why_untrusted(error) else { return self.unreachable(&error.to_string()) };
        Failure::Usage(format!(
            "The certificate of {} is not trusted: {}. If your own authority issued it, set \
             --ca-file or LATCHKEY_CA_FILE to the certificate of this authority.",
            self.base,
            text::shown(&why),
        ))
    }

    fn unreachable(&self, why: &str) -> Failure {
        Failure::Unreachable(format!(
            "{} cannot be reached: {}. Is `latchkey serve` running there with admin_listen on? \
             With TLS, its address begins with https://. To use another address, set --server or \
             LATCHKEY_SERVER.",
            self.base,
            text::shown(why),
        ))
    }

    fn not_admin_api(&self, found: &str) -> Failure {
        Failure::Usage(format!(
            "{} is not the admin API, or has another version ({}). Set --server or LATCHKEY_SERVER \
             to the address in admin_listen (port 7072 by default), with the base path.",
            self.base,
            text::shown(found),
        ))
    }
}

/// The members of `query`, as they are written in an address.
fn pairs(query: &impl Serialize) -> Vec<(String, String)> {
    let Ok(Value::Object(members)) = serde_json::to_value(query) else { return Vec::new() };
    let pair = |(name, value): (String, Value)| match value {
        Value::String(text) => (name, text),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            (name, value.to_string())
        }
    };
    members.into_iter().map(pair).collect()
}

#[cfg(test)]
mod tests {
    use latchkey_api::keys::{KeyQuery, KeyState};

    use super::*;

    #[test]
    fn a_query_has_only_the_given_filters() {
        let (state, limit) = (Some(KeyState::InProgress), Some(7));
        let query = KeyQuery { state, limit, stuck: Some(true), ..KeyQuery::default() };
        let wanted = [("limit", "7"), ("state", "in_progress"), ("stuck", "true")];
        let wanted = wanted.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(pairs(&query), wanted);
        assert_eq!(pairs(&()), []);
    }
}
