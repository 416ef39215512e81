//! Reads the code of a Lua filter, and says what it does: yes, no or unknown.
//!
//! The code is never run. `headers:replace("x-user", id)` writes `x-user`, and no other header.
//! `headers:replace(name, id)` may write any header, and so may code in another file.

mod metadata;
#[cfg(test)]
mod tests;
mod tokens;

pub(crate) use self::metadata::MetadataNeed;
use self::tokens::Token::{Sign, Text, Word};
use self::tokens::{Token, tokenize};
use super::answer::Answer;
use crate::node::Node;

/// The functions with which Lua loads other code. The last two belong to `package`.
const LOADERS: [&str; 7] =
    ["require", "dofile", "load", "loadfile", "loadstring", "loadlib", "loaders"];

const REQUEST_HANDLER: &str = "envoy_on_request";
const RESPONSE_HANDLER: &str = "envoy_on_response";

/// All code that one Lua filter may run. Questions are about requests, unless they name responses.
#[derive(Default)]
pub(crate) struct Script {
    calls: Vec<Call>,
    has_code: bool,
    has_request_handler: bool,
    /// Whether it loops over a table, which may be the request's headers.
    iterates: bool,
    /// Whether some of its code is not in the document. No answer is then `No`.
    has_unseen_code: bool,
    metadata_need: MetadataNeed,
}

/// A call such as `headers:replace("x-user", id)`.
struct Call {
    method: String,
    /// False for `library.replace(…)`, which may have nothing to do with Envoy's objects.
    has_colon: bool,
    first_argument: Argument,
    phase: Phase,
}

/// What the code shows of a string, in lower case.
enum Argument {
    Literal(String),
    /// A computed string with this prefix: `x-` for `"x-" .. name`, and an empty one for `name`.
    StartsWith(String),
}

/// When code may run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Request,
    Response,
    Both,
}

// === impl Script ===

impl Script {
    /// Reads the code in `settings`: a Lua filter's configuration, and those of routes for it.
    pub(crate) fn new<'a: 'n, 'n>(settings: impl IntoIterator<Item = &'n Node<'a>>) -> Self {
        let mut script = Self::default();
        for config in settings {
            if let Some(code) = config.text("inline_code") {
                script.add_code(code);
            }

            let named = config.entries("source_codes").into_iter().map(|(_, source)| source);
            let others = ["default_source_code", "source_code"].map(|field| config.get(field));
            for source in named.chain(others.into_iter().flatten()) {
                match source.text("inline_string") {
                    Some(code) => script.add_code(code),
                    None => script.has_unseen_code = true,
                }
            }
        }
        script
    }

    fn add_code(&mut self, code: &str) {
        self.has_code = true;

        let tokens = tokenize(code);
        self.metadata_need = self.metadata_need.max(MetadataNeed::of(&tokens));

        let mut phase = Phase::Request;
        for (position, token) in tokens.iter().enumerate() {
            let Word(word) = *token else { continue };
            let (before, after) = (&tokens[..position], &tokens[position + 1..]);

            phase = phase.after(before, word);
            self.has_request_handler |= word == REQUEST_HANDLER;
            self.iterates |= word == "pairs" || word == "ipairs";
            self.has_unseen_code |= may_load_code(before, word, after);
            self.calls.extend(Call::new(before, word, after, phase));
        }
    }

    /// Whether the settings neither have code, nor say where it is.
    pub(crate) const fn is_empty(&self) -> bool {
        !self.has_code && !self.has_unseen_code
    }

    pub(crate) fn handles_requests(&self) -> Answer {
        Answer::from(self.has_request_handler).max(self.least_answer())
    }

    pub(crate) fn reads(&self, header: &str) -> Answer {
        let in_loop = if self.iterates { Answer::Unknown } else { Answer::No };
        self.calls_with(&["get", "getAtIndex"], header).max(in_loop)
    }

    pub(crate) fn writes(&self, header: &str) -> Answer {
        self.calls_with(&["add", "replace"], header)
    }

    pub(crate) fn removes(&self, header: &str) -> Answer {
        self.calls_with(&["remove"], header)
    }

    pub(crate) fn writes_path_or_method(&self) -> Answer {
        self.writes(":path").max(self.writes(":method"))
    }

    /// Whether it may write `:path` or `:method` in a way that the document does not show.
    pub(crate) fn hides_writes_of_path_or_method(&self) -> bool {
        let is_hidden = |call: &Call| {
            [":path", ":method"].iter().any(|header| call.takes(header) == Answer::Unknown)
        };
        self.has_unseen_code || self.calls_in(Phase::Request, &["add", "replace"]).any(is_hidden)
    }

    /// Whether it sets dynamic metadata in this namespace, or filter state with this key.
    pub(crate) fn sets(&self, name: &str) -> Answer {
        self.calls_with(&["set"], name)
    }

    /// What its visible code needs. Other code may set metadata first, so the need of a script with
    /// such code is never `ForRequest`.
    pub(crate) fn metadata_need(&self) -> MetadataNeed {
        if self.has_unseen_code {
            return self.metadata_need.min(MetadataNeed::ForResponse);
        }
        self.metadata_need
    }

    pub(crate) fn changes_headers(&self) -> Answer {
        self.calls(Phase::Request, &["add", "replace", "remove"])
    }

    pub(crate) fn clears_route_cache(&self) -> Answer {
        self.calls(Phase::Request, &["clearRouteCache"])
    }

    /// Whether it calls a service, for a request or for a response.
    pub(crate) fn calls_service(&self) -> Answer {
        self.calls(Phase::Request, &["httpCall"]).max(self.calls(Phase::Response, &["httpCall"]))
    }

    pub(crate) fn adds_response_header(&self) -> Answer {
        self.calls(Phase::Response, &["add"])
    }

    pub(crate) fn replaces_response_body(&self) -> Answer {
        self.calls(Phase::Response, &["setBytes"])
    }

    fn calls(&self, phase: Phase, methods: &[&str]) -> Answer {
        let answers = self.calls_in(phase, methods).map(Call::is_of_envoy);
        answers.fold(self.least_answer(), Answer::max)
    }

    /// Whether it calls one of these `methods` for a request, with `name` as the first argument.
    fn calls_with(&self, methods: &[&str], name: &str) -> Answer {
        let answers = self.calls_in(Phase::Request, methods).map(|call| call.takes(name));
        answers.fold(self.least_answer(), Answer::max)
    }

    fn calls_in(&self, phase: Phase, methods: &[&str]) -> impl Iterator<Item = &Call> {
        self.calls.iter().filter(move |call| {
            (call.phase == phase || call.phase == Phase::Both)
                && methods.contains(&call.method.as_str())
        })
    }

    /// The answer to a question about which the visible code says nothing.
    const fn least_answer(&self) -> Answer {
        if self.has_unseen_code { Answer::Unknown } else { Answer::No }
    }
}

// === impl Call ===

impl Call {
    /// `None` unless `word`, between these tokens, is a method that is called.
    fn new(before: &[Token<'_>], word: &str, after: &[Token<'_>], phase: Phase) -> Option<Self> {
        let [.., Sign(separator @ (":" | "."))] = before else { return None };
        let has_colon = *separator == ":";

        let first_argument = match after {
            // Lua needs no parentheses around a single string.
            [Text(text), ..] | [Sign("("), Text(text), Sign("," | ")"), ..] => Argument::of(text),
            [Sign("("), Text(text), Sign(".."), ..] => Argument::starting_with(text),
            [Sign("("), ..] => Argument::starting_with(""),
            _ => return None,
        };
        Some(Self { method: word.to_owned(), has_colon, first_argument, phase })
    }

    const fn is_of_envoy(&self) -> Answer {
        if self.has_colon { Answer::Yes } else { Answer::Unknown }
    }

    /// Whether it passes `name` to one of Envoy's objects.
    fn takes(&self, name: &str) -> Answer {
        let name = name.to_ascii_lowercase();
        let is_name = match &self.first_argument {
            Argument::Literal(text) => Answer::from(*text == name),
            Argument::StartsWith(prefix) if name.starts_with(prefix) => Answer::Unknown,
            Argument::StartsWith(_) => Answer::No,
        };
        is_name.min(self.is_of_envoy())
    }
}

// === impl Argument ===

impl Argument {
    /// Escapes are not decoded, so a string is only known up to its first backslash.
    fn of(text: &str) -> Self {
        if text.contains('\\') {
            return Self::starting_with(text);
        }
        Self::Literal(text.to_ascii_lowercase())
    }

    fn starting_with(text: &str) -> Self {
        let prefix = text.split('\\').next().unwrap_or_default();
        Self::StartsWith(prefix.to_ascii_lowercase())
    }
}

// === impl Phase ===

impl Phase {
    /// The phase of the code that follows `word`. A function within or after the handler of
    /// responses may be a helper that serves requests too.
    fn after(self, before: &[Token<'_>], word: &str) -> Self {
        match word {
            REQUEST_HANDLER => Self::Request,
            RESPONSE_HANDLER if before.last() == Some(&Word("function")) => Self::Response,
            RESPONSE_HANDLER => Self::Both,
            "function" if self == Self::Response => Self::Both,
            _ => self,
        }
    }
}

/// Whether `word`, between these tokens, may load code. A loader counts without being called,
/// because `pcall(require, "x")` and `local import = require` hand it on.
fn may_load_code(before: &[Token<'_>], word: &str, after: &[Token<'_>]) -> bool {
    // The table of globals has each loader, as in `_G[name]`. For `_G.name`, the name decides.
    if word == "_G" || word == "getfenv" {
        return after.first() != Some(&Sign("."));
    }

    let is_from_lua = match before {
        [.., Word("_G" | "package"), Sign(".")] => true,
        [.., Sign("." | ":")] => false,
        _ => true,
    };
    let is_assigned_to = after.first() == Some(&Sign("="));
    LOADERS.contains(&word) && is_from_lua && !is_assigned_to
}
