//! Finds out when a script needs dynamic metadata that another filter has to set.
//!
//! A namespace is known by the first token of a call's argument. So `get(name)` reads what
//! `set(name, …)` has set, and after `name = "a"` so does `get("a")`.

use std::collections::{HashMap, HashSet};

use super::tokens::Token::{self, Sign, Text, Word};
use super::{REQUEST_HANDLER, RESPONSE_HANDLER};

/// How many tokens of a call are searched for its third argument.
const LONGEST_CALL: usize = 100;

/// When a script needs metadata from another filter. The greater need comes last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MetadataNeed {
    #[default]
    Never,
    /// It may be enough that the metadata is there when the response comes.
    ForResponse,
    ForRequest,
}

/// The namespaces that a script reads and sets.
#[derive(Default)]
struct Uses<'a> {
    /// The parameters of all functions. Each can stand for any namespace.
    parameters: HashSet<Token<'a>>,
    /// The first text that is assigned to each name, unless that is a parameter.
    constants: HashMap<Token<'a>, Token<'a>>,
    written: HashSet<Token<'a>>,
    /// Set outside of both handlers, and so perhaps before any read.
    written_by_helpers: HashSet<Token<'a>>,
    /// Read in the handler of requests, before any `set` in the code.
    read_for_request: HashSet<Token<'a>>,
    read_elsewhere: HashSet<Token<'a>>,
}

impl MetadataNeed {
    pub(super) fn of(tokens: &[Token<'_>]) -> Self {
        let mut uses = Uses::default();
        uses.read_names(tokens);
        uses.read_calls(tokens);

        // A helper such as `put(namespace, …)` may set any namespace.
        if !uses.written.is_disjoint(&uses.parameters) {
            return Self::Never;
        }

        // A parameter may name any namespace that the script sets, in any function.
        let is_among = |candidates: &HashSet<Token<'_>>, namespace: &Token<'_>| {
            candidates.contains(namespace)
                || (uses.parameters.contains(namespace) && !uses.written.is_empty())
        };
        if !uses.read_for_request.iter().all(|read| is_among(&uses.written_by_helpers, read)) {
            return Self::ForRequest;
        }

        // The other reads may run after any `set`. With a handler of responses, they may run only
        // for responses.
        if uses.read_elsewhere.iter().all(|read| is_among(&uses.written, read)) {
            Self::Never
        } else if tokens.contains(&Word(RESPONSE_HANDLER)) {
            Self::ForResponse
        } else {
            Self::ForRequest
        }
    }
}

impl<'a> Uses<'a> {
    fn read_names(&mut self, tokens: &[Token<'a>]) {
        for position in 0..tokens.len() {
            let code = &tokens[position..];
            if let [Word("function"), head @ ..] = code {
                self.parameters.extend(parameters(head));
            } else if let [name @ Word(_), Sign("="), text @ Text(_), ..] = *code {
                self.constants.entry(name).or_insert(text);
            }
        }
        self.constants.retain(|name, _| !self.parameters.contains(name));
    }

    fn read_calls(&mut self, tokens: &[Token<'a>]) {
        // For each open block, the innermost named function around it. Empty at the top level.
        let mut blocks = Vec::new();
        for (position, token) in tokens.iter().enumerate() {
            let (before, code) = tokens.split_at(position);
            let function = blocks.last().copied().unwrap_or_default();
            match token {
                Word("function") => blocks.push(function_name(before, code).unwrap_or(function)),
                Word("if" | "do") => blocks.push(function),
                Word("end") => _ = blocks.pop(),
                Word(_) | Text(_) | Sign(_) => self.add_call(code, function),
            }
        }
    }

    /// Notes the call with which `code` begins, if it reads or sets metadata.
    fn add_call(&mut self, code: &[Token<'a>], function: &str) {
        let resolve = |token| self.constants.get(&token).copied().unwrap_or(token);
        if let Some(namespace) = written_namespace(code).map(resolve) {
            self.written.insert(namespace);
            if function != REQUEST_HANDLER && function != RESPONSE_HANDLER {
                self.written_by_helpers.insert(namespace);
            }
        } else if let Some(namespace) = read_namespace(code).map(resolve) {
            if function == REQUEST_HANDLER && !self.written.contains(&namespace) {
                self.read_for_request.insert(namespace);
            } else {
                self.read_elsewhere.insert(namespace);
            }
        }
    }
}

/// The name in `function name` or `name = function`, where `code` begins with that keyword.
fn function_name<'a>(before: &[Token<'a>], code: &[Token<'a>]) -> Option<&'a str> {
    match (before, code) {
        (_, [_, Word(name), ..]) | ([.., Word(name), Sign("=")], _) => Some(name),
        _ => None,
    }
}

/// The parameters in the code that follows the keyword `function`.
fn parameters<'a>(code: &[Token<'a>]) -> impl Iterator<Item = Token<'a>> {
    let head =
        code.iter().copied().take_while(|token| !matches!(token, Sign(")") | Word("function")));
    head.skip_while(|token| *token != Sign("(")).filter(|token| matches!(token, Word(_)))
}

/// The namespace, if `code` begins with a call that may set metadata. Envoy's method takes three
/// arguments, unlike `cache:set(key, value)`.
fn written_namespace<'a>(code: &[Token<'a>]) -> Option<Token<'a>> {
    let arguments = code.strip_prefix(&[Sign(":"), Word("set"), Sign("(")])?;
    let (mut depth, mut commas) = (0_usize, 0);
    for token in arguments.iter().take(LONGEST_CALL) {
        match token {
            Sign("(" | "{") => depth += 1,
            Sign(")" | "}") => depth = depth.checked_sub(1)?,
            Sign(",") if depth == 0 && commas == 1 => break,
            Sign(",") if depth == 0 => commas += 1,
            Word(_) | Text(_) | Sign(_) => {}
        }
    }
    arguments.first().copied()
}

/// The namespace, if `code` begins with a call of `dynamicMetadata():get`.
fn read_namespace<'a>(code: &[Token<'a>]) -> Option<Token<'a>> {
    let call = [Word("dynamicMetadata"), Sign("("), Sign(")"), Sign(":"), Word("get")];
    code.strip_prefix(&call)?.iter().copied().find(|token| *token != Sign("("))
}
